package sim

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/core/shard/request"
	"trine/internal/journal/vfs"
)

// Few seeds of TestSeedsLoseNothing have a replicated stream that does not flush. All of these have one.
func TestSeedsSurviveTheLossOfOneCache(t *testing.T) {
	t.Parallel()
	for seed := range uint64(seeds(t, 20)) {
		report := run(seed+1, nil, "", func(r *runner) {
			if !r.begin() {
				return
			}
			s := r.subject("log", core.InSync(3, 2, core.FlushLazy), false)
			s.lossy, r.w.unsure[s.name] = func() bool { return r.cacheLossesOverlap }, true
			if !r.load(s) {
				return
			}
			r.only = []string{"kill", "kill of all", "power cut", "remount", "cascading failure", "pause", "reset", "cut off"}
			r.w.After(r.w.between(100*core.Millisecond, core.Second), func() { r.cascade(r.w.Nodes[0]) })
			r.w.After(r.w.between(0, 3*core.Second), r.fault)
			r.w.Run(faultTime)
			r.end()
		})
		if len(report.Broken) > 0 {
			t.Errorf("seed %d: %d findings, first: %q", report.Seed, len(report.Broken), report.Broken[0])
		}
	}
}

// replicatedLog is a stream in a cluster whose metadata keeps its majority if all replicas fail.
type replicatedLog struct {
	t        *testing.T
	w        *World
	observer *Node
	nodes    []*Node // the voters come last
	acked    core.Offset
}

func newReplicatedLog(t *testing.T, p core.Policy) *replicatedLog {
	w := start(t, 1, 6)
	w.Run(3 * core.Second) // five nodes become voters
	l := &replicatedLog{t: t, w: w, observer: w.Nodes[0]}
	var at []core.NodeID
	for _, voter := range []bool{false, true} {
		for _, n := range w.Nodes[1:] {
			if l.observer.info(n.ID).Voter == voter {
				l.nodes, at = append(l.nodes, n), append(at, n.ID)
			}
		}
	}
	define(t, w, l.observer, core.Definition{Name: "s", Policy: p, At: at[:p.Copies]})
	ledEverywhere(w, "s")
	return l
}

func (l *replicatedLog) stream() *core.Stream { return l.observer.Streams["s"] }

// replica returns the node of a replica. The first one leads initially.
func (l *replicatedLog) replica(i int) *Node { return l.nodes[i] }

func (l *replicatedLog) await(what string, done func() bool) {
	l.t.Helper()
	if !l.w.Until(20*core.Second, done) {
		l.t.Fatalf("timed out waiting until %s: %+v", what, l.stream())
	}
}

func (l *replicatedLog) write(count int) {
	l.t.Helper()
	for range count {
		if err := serves(l.w, l.observer, l.stream(), 10*core.Second); err != nil {
			l.t.Fatal(err)
		}
		l.acked++
	}
	l.w.Run(200 * core.Millisecond) // the followers learn the commit index
}

func (l *replicatedLog) kill(i int) {
	l.t.Helper()
	n := l.replica(i)
	n.Kill("test")
	l.await("the node is fenced", func() bool { return !l.observer.info(n.ID).Alive })
}

func (l *replicatedLog) remount(i int) {
	l.t.Helper()
	n := l.replica(i)
	n.end("remount", func() *vfs.MemFS { return n.fs.Remount(1, 0) })
	l.kill(i)
}

func (l *replicatedLog) start(i int) {
	l.t.Helper()
	n := l.replica(i)
	if err := n.Start(); err != nil {
		l.t.Fatal(err)
	}
	l.await("the node has registered", func() bool { return n.Member })
	l.w.Run(500 * core.Millisecond)
}

// expectComplete checks that the given replicas are in sync, and have every acknowledged record.
func (l *replicatedLog) expectComplete(replicas ...int) {
	l.t.Helper()
	l.await("the replicas are in sync", func() bool { return l.stream().Leader != 0 && l.stream().InSyncCount() == len(replicas) })
	l.w.Run(100 * core.Millisecond) // the leader may learn that after the observer
	l.write(1)
	for _, i := range replicas {
		if got := l.end(i); got != l.acked {
			l.t.Errorf("replica %d has %d records, want %d", i, got, l.acked)
		}
	}
}

func (l *replicatedLog) end(i int) (end core.Offset) {
	l.replica(i).Ask(&request.Survey{Args: &core.SurveyAsk{Stream: l.stream().ID, Here: true},
		Done: func(s core.Survey, _ error) { end = s.End }})
	l.w.Run(10 * core.Millisecond)
	return end
}

func (l *replicatedLog) expectNoReportedLoss() {
	l.t.Helper()
	if s := l.stream(); s.Losses != (core.LossCounts{}) || s.Truncations != nil {
		l.t.Errorf("got the losses %+v and the truncations %v, want none", s.Losses, s.Truncations)
	}
}

func TestRemountedMasterGetsItsRecordsBackFromTheSlave(t *testing.T) {
	t.Parallel()
	l := newReplicatedLog(t, core.Pair(2, 1, core.FlushLazy))
	l.write(10)
	l.remount(0)
	l.start(0)
	l.expectComplete(0, 1)
	l.expectNoReportedLoss()
}

func TestPartitionWaitsForTheReplicaThatHasItsRecords(t *testing.T) {
	t.Parallel()
	l := newReplicatedLog(t, core.InSync(3, 2, core.FlushLazy))
	l.kill(2)
	l.write(10)
	l.kill(1)
	l.remount(0)
	l.start(0)
	l.start(2)
	promise := forecast.NewOutlook(l.observer.Infos).Promise(l.stream(), nil)
	if want := []core.NodeID{l.replica(1).ID}; l.stream().Leader != 0 || promise.Now != forecast.Stopped || !slices.Equal(promise.WaitsFor, want) {
		t.Fatalf("got the leader %d and %+v, want a stopped stream that waits for %v", l.stream().Leader, promise, want)
	}
	l.start(1)
	l.expectComplete(0, 1, 2)
}

func TestLeaderThatFlushedBelowTheMinimumContinuesWithoutWaiting(t *testing.T) {
	t.Parallel()
	l := newReplicatedLog(t, core.InSync(3, 2, core.FlushLazy))
	l.kill(2)
	l.write(10)
	l.kill(1)
	l.w.Run(200 * core.Millisecond)
	leader := l.replica(0)
	leader.tended(leader.j.Clean(leader.now().Wall, 0))
	l.remount(0)
	l.start(0)
	l.start(2)
	l.expectComplete(0, 2)
	l.expectNoReportedLoss()
}

func TestKilledFollowerRejoinsWithoutAnElection(t *testing.T) {
	t.Parallel()
	l := newReplicatedLog(t, core.InSync(3, 2, core.FlushLazy))
	l.write(10)
	before := l.stream().Epoch
	l.kill(1)
	l.start(1)
	l.expectComplete(0, 1, 2)
	if got := l.stream().Epoch; got != before {
		t.Errorf("the epoch rose from %d to %d", before, got)
	}
}

func TestSlaveReplacesAMasterThatStartsFromARecentSnapshot(t *testing.T) {
	t.Parallel()
	for _, idle := range []core.Time{0, 7 * core.Second} { // an idle replica makes a checkpoint
		l := newReplicatedLog(t, core.Pair(2, 1, core.FlushEach))
		l.write(3)
		snapshot := l.replica(0).fs.Clone()
		l.write(10)
		l.w.Run(idle)
		l.kill(0)
		l.replica(0).fs = snapshot
		l.start(0)
		l.expectComplete(0, 1)
		l.expectNoReportedLoss()
	}
}

func TestOutOfSyncFollowerKeepsCommittedRecordsThatTheLeaderLacks(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		newRecords int
		idle       core.Time
	}{{1, 0}, {20, 0}, {20, 7 * core.Second}} {
		l := newReplicatedLog(t, core.Mirror(2, core.FlushEach))
		l.write(3)
		snapshot := l.replica(0).fs.Clone()
		l.write(10)
		l.w.Run(7 * core.Second) // the follower's checkpoint records what is committed
		kept := l.acked
		l.kill(1)
		l.kill(0)
		l.replica(0).fs = snapshot
		l.start(0)
		l.write(c.newRecords)
		l.w.Run(c.idle)
		l.kill(0) // the next epoch does not begin at the end of the snapshot
		l.start(0)
		l.start(1)
		l.w.Run(5 * core.Second)
		var refusal error
		l.observer.Ask(&request.Alter{Name: "s", Args: &core.Alteration{Policy: new(core.Majority(2))},
			Done: func(_ *core.Stream, err error) { refusal = err }})
		l.w.Run(3 * core.Second)
		if core.KindOf(refusal) != core.Invalid {
			t.Errorf("%+v: a mode change returned %v, want a refusal", c, refusal)
		}
		if s, got := l.stream(), l.end(1); got != kept || s.InSyncCount() != 1 || s.Losses.Possible != 1 {
			t.Errorf("%+v: the follower has %d of %d records, with the members %v and the losses %+v", c, got, kept, s.Members, s.Losses)
		}
	}
}
