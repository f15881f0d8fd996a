package sim

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/core/pace"
	"trine/internal/core/shard/request"
)

var replicatedModes = []core.Policy{core.Majority(3), core.Mirror(3, core.FlushEach), core.InSync(3, 2, core.FlushLazy),
	core.Pair(3, 2, core.FlushEach), core.Primary(3, core.FlushLazy)}

// withStream returns a cluster of three with the stream "s", which node 1 leads and which has a few entries.
func withStream(t *testing.T, p core.Policy) (*World, *core.Stream) {
	w := start(t, 1, 3)
	w.even, w.light = true, true
	st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: p, At: []core.NodeID{1, 2, 3}})
	ledEverywhere(w, "s")
	writeBacklog(w.Nodes[0], st.ID, 32<<10)
	w.Run(3 * core.Second)
	return w, st
}

// promiseAt returns what status on a node says of the stream "s".
func promiseAt(n *Node) forecast.Promise {
	st := n.Streams["s"]
	return forecast.NewSurveyedOutlook(n.Infos, n.surveyLeader).Promise(st, n.surveyLeader(st))
}

func isHealthy(p forecast.Promise) bool {
	return p.Now == forecast.Serving && p.Short == 0 && !p.Unknown
}

// restartThrottled starts node 3 on links that carry a limited number of bytes per second.
func restartThrottled(t *testing.T, w *World, bandwidth int) {
	w.SetBandwidth(1, 3, bandwidth)
	w.SetBandwidth(2, 3, bandwidth)
	if err := w.Nodes[2].Start(); err != nil {
		t.Fatal(err)
	}
}

func TestRestartedFollowerCountsOnlyAfterCatchingUp(t *testing.T) {
	t.Parallel()
	for _, p := range replicatedModes {
		for _, c := range []struct {
			name      string
			missed    int
			newLeader bool
		}{{"log", 1 << 20, false}, {"checkpoint", 20 << 20, false}, {"new leader", 1 << 20, true}} {
			t.Run(p.Mode()+"/"+c.name, func(t *testing.T) {
				w, st := withStream(t, p)
				w.Nodes[2].Kill("test")
				w.Run(200 * core.Millisecond)
				writeBacklog(w.Nodes[0], st.ID, c.missed)
				w.Run(500 * core.Millisecond)
				if c.newLeader {
					w.Nodes[0].Ask(&request.Move{Name: "s", To: []core.NodeID{2, 1, 3}, Done: func(error) {}})
					w.Run(3 * core.Second)
				}
				before := w.Carried(1, 3) + w.Carried(2, 3)
				restartThrottled(t, w, c.missed/3)
				for end, healthy := w.now+core.Time(60)*core.Second, 0; healthy < len(w.Nodes); w.Run(20 * core.Millisecond) {
					healthy = 0
					for _, n := range w.Nodes {
						if n.Streams["s"] == nil || !isHealthy(promiseAt(n)) {
							continue
						}
						if received := w.Carried(1, 3) + w.Carried(2, 3) - before; received < c.missed {
							t.Fatalf("node %d reports all replicas as current when node 3 has %d of %d bytes", n.ID, received, c.missed)
						}
						healthy++
					}
					if w.now > end {
						t.Fatalf("the stream does not become healthy: %+v", promiseAt(w.Nodes[0]))
					}
				}
			})
		}
	}
}

func TestRestartedMetadataVoterCountsOnlyAfterCatchingUp(t *testing.T) {
	t.Parallel()
	const documents, size = 40, 16 << 10
	w := start(t, 1, 3)
	w.Run(3 * core.Second)
	w.Nodes[2].Kill("test")
	w.Run(500 * core.Millisecond)
	for i := range documents {
		w.Nodes[0].Ask(&request.Put{Changes: []core.Change{{Key: fmt.Sprint("key", i), Value: make([]byte, size)}},
			Done: func(_ core.Revision, err error) {
				if err != nil {
					t.Error(err)
				}
			}})
	}
	w.Run(200 * core.Millisecond)
	restartThrottled(t, w, documents*size/3)
	n, lagged := w.Nodes[0], false
	survives := func() bool {
		o := forecast.NewSurveyedOutlook(n.Infos, n.surveyLeader)
		lagged = lagged || slices.Contains(o.Metadata().Lagging, 3)
		return o.MetadataCommits([]core.NodeID{2})
	}
	for end := w.now + 30*core.Second; !survives(); w.Run(20 * core.Millisecond) {
		if w.now > end {
			t.Fatal("node 3 never counts as a voter")
		}
	}
	if received := w.Carried(1, 3) + w.Carried(2, 3); received < documents*size || !lagged {
		t.Errorf("node 3 counts with %d of %d bytes; reported as lagging: %v", received, documents*size, lagged)
	}
}

// The stream is busy, quiesced, and resumed from idle. Node 3 is far away, so it always lacks the latest entries.
func TestHealthyFollowersAlwaysCount(t *testing.T) {
	t.Parallel()
	for _, p := range replicatedModes {
		t.Run(p.Mode(), func(t *testing.T) {
			w, st := withStream(t, p)
			w.SetLatency(1, 3, 100*core.Millisecond)
			w.SetLatency(2, 3, 100*core.Millisecond)
			for _, idle := range []core.Time{0, 3 * core.Second, 15 * core.Second} {
				w.Run(idle)
				for range 350 {
					writeBacklog(w.Nodes[0], st.ID, 8<<10)
					w.Run(20 * core.Millisecond)
					if p := promiseAt(w.Nodes[0]); !isHealthy(p) {
						t.Fatalf("at %s, after %s without writes: %+v", seconds(w.now), seconds(idle), p)
					}
				}
			}
		})
	}
}

// No failover can help if the bulk connections of all links stall.
func TestStreamThatCommitsNothingIsReportedAsStopped(t *testing.T) {
	t.Parallel()
	for _, p := range replicatedModes {
		t.Run(p.Mode(), func(t *testing.T) {
			w, st := withStream(t, p)
			for _, from := range w.Nodes {
				for _, to := range w.Nodes {
					for connection := 1; from != to && connection <= pace.BulkMax; connection++ {
						w.StallConnection(from.ID, to.ID, connection)
					}
				}
			}
			var results outcome
			for i := range 60 {
				w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &results, Records: []core.Record{{Stamp: -1}}}}})
				w.Run(500 * core.Millisecond)
				if core.Time(i)*500*core.Millisecond < stallDelay {
					continue
				}
				accepts := slices.Contains(results.errs, nil)
				for _, n := range w.Nodes {
					if got := promiseAt(n); got.Now == forecast.Serving && !accepts || got.Current > 1 && !got.Unknown {
						t.Fatalf("at %s, node %d reports %+v; writes succeed: %v", seconds(w.now), n.ID, got, accepts)
					}
				}
				if about := w.Nodes[0].survey(&subject{id: st.ID}); about.Leads && !about.Replica(w.Nodes[2].disk).Stuck() {
					t.Fatalf("at %s, node 3 is not reported as stuck: %s", seconds(w.now), describeProgress(&about))
				}
			}
			w.Repair()
			if !w.Until(90*core.Second, func() bool { w.Run(200 * core.Millisecond); return isHealthy(promiseAt(w.Nodes[0])) }) {
				t.Errorf("after the repair: %+v", promiseAt(w.Nodes[0]))
			}
		})
	}
}
