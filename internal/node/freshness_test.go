package node

import (
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
)

func TestRequestWaitsUntilTheMetadataIsCurrentAsOfItsArrival(t *testing.T) {
	for name, release := range map[string]func(*freshness, chan struct{}){
		"caught up": func(fr *freshness, _ chan struct{}) { fr.publish(0, &shard.Freshness{CurrentUntil: 101, Waits: true}) },
		"gave up":   func(fr *freshness, _ chan struct{}) { fr.publish(0, &shard.Freshness{Stale: true}) },
		"canceled":  func(_ *freshness, cancel chan struct{}) { close(cancel) },
	} {
		synctest.Test(t, func(t *testing.T) {
			var fr freshness
			cancel, served := make(chan struct{}), make(chan struct{}, 1)
			go func() {
				fr.await(100, nil, cancel)
				served <- struct{}{}
			}()
			synctest.Wait()
			fr.publish(0, &shard.Freshness{CurrentUntil: 100, Waits: true})
			if synctest.Wait(); len(served) > 0 {
				t.Errorf("%s: the request was served too early", name)
			}
			release(&fr, cancel)
			<-served
		})
	}
}

func TestRejoinReportsWhatWasRemovedWhileTheProcessWasFailed(t *testing.T) {
	self := core.Peer{Node: 1, Disk: 1, Incarnation: 5}
	own, other := core.Owner{Node: 1, Incarnation: 5}, core.Owner{Node: 2, Incarnation: 6}
	stream := func(name string, o core.Owner) []*core.Stream {
		return []*core.Stream{{Definition: core.Definition{Name: name, Owner: o}}}
	}
	state := func(alive bool) []core.NodeInfo { return []core.NodeInfo{{Peer: self, Alive: alive}} }
	v := newView()
	var reports []string
	v.rejoin.watchers = append(v.rejoin.watchers, func(lost core.Lost) {
		report := "lost"
		for _, s := range lost.Streams {
			report += " " + s.Name
		}
		for _, d := range lost.Documents {
			report += " " + d.Key
		}
		reports = append(reports, report)
	})
	for _, c := range []shard.View{
		{Nodes: state(true), Documents: []core.Document{{Key: "job", Value: []byte{1}, Owner: own}}},
		{Gone: stream("deleted", own)},
		{Nodes: state(false), Documents: []core.Document{{Key: "job", Value: []byte{1}, Owner: other},
			{Key: core.SuspensionKey(1), Value: []byte{}, Owner: own}}},
		{Gone: stream("foreign", other)},
		{Nodes: state(true), Gone: stream("claimed", own), Documents: []core.Document{{Key: core.SuspensionKey(1)}}},
		{Nodes: state(false)},
		{Nodes: state(true)},
		{Nodes: state(true)},
	} {
		rejoined := v.rejoin.collect(self, v, &c)
		if v.publish(&c); rejoined {
			v.rejoin.report()
		}
	}
	if len(reports) != 2 || reports[0] != "lost claimed job" || reports[1] != "lost" {
		t.Errorf("got %q", reports)
	}
}

func TestRequestsCountAsDelayedOnlyAfterTheNodeWasNotCurrent(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{})
		publish := func(f shard.Freshness) { m.perform(turn{View: shard.View{Freshness: &f}}) }
		heartbeats := func(d core.Time) {
			for end := m.mono() + d; m.mono() <= end; pass(100 * time.Millisecond) {
				publish(shard.Freshness{Waits: true, CurrentUntil: m.mono() + core.Second})
			}
		}
		for name, disturb := range map[string]func(){
			"freeze":    func() { pass(time.Minute) },
			"partition": func() { publish(shard.Freshness{Stale: true}); pass(time.Minute) },
		} {
			heartbeats(2 * backlogPeriod)
			if m.Work().AwaitMetadata(nil) {
				t.Errorf("a request before the %s counts as delayed", name)
			}
			before := m.Work().Interruptions()
			disturb()
			heartbeats(backlogPeriod / 2)
			if m.Work().Interruptions() == before {
				t.Errorf("the %s does not count as an interruption", name)
			}
			if !m.Work().AwaitMetadata(nil) {
				t.Errorf("a request after the %s does not count as delayed", name)
			}
		}
	})
}
