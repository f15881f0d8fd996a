package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
	"trine/internal/journal/cleaner"
	"trine/internal/journal/flusher"
	"trine/internal/journal/vfs"
)

// newIdleLog returns a stream with some records in a cluster of three nodes, whose replicas have idle marks.
func newIdleLog(t *testing.T, p core.Policy) *replicatedLog {
	w := start(t, 1, 3)
	l := &replicatedLog{t: t, w: w, observer: w.Nodes[0], nodes: w.Nodes}
	define(t, w, l.observer, core.Definition{Name: "s", Policy: p, At: []core.NodeID{1, 2, 3}[:p.Copies]})
	ledEverywhere(w, "s")
	l.write(3)
	l.idle()
	return l
}

// idle runs the cleaners of the running nodes until they have marked the idle streams.
func (l *replicatedLog) idle() {
	for range flusher.IdleRoundsMin {
		l.w.Run((cleaner.RoundMs + 100) * core.Millisecond)
		for _, n := range l.nodes {
			if n.up {
				n.tended(n.j.Clean(n.now().Wall, 0))
			}
		}
	}
}

// blackout makes all nodes lose their unflushed writes, and then starts some of them.
func (l *replicatedLog) blackout(returning ...int) {
	l.t.Helper()
	for _, n := range l.nodes {
		n.end("power cut", func() *vfs.MemFS { return n.fs.Crash(1, 0) })
	}
	for _, i := range returning {
		if err := l.replica(i).Start(); err != nil {
			l.t.Fatal(err)
		}
	}
	l.observer = l.replica(returning[0])
	l.w.Run(8 * core.Second)
}

func TestIdleReplicasContinueAfterABlackout(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		policy            core.Policy
		returning, inSync []int
	}{
		"leader and follower": {core.InSync(3, 2, core.FlushLazy), []int{0, 1}, []int{0, 1}},
		"two followers":       {core.InSync(3, 2, core.FlushLazy), []int{1, 2}, []int{1, 2}},
		"only replica":        {core.InSync(1, 1, core.FlushLazy), []int{0, 1}, []int{0}},
		"master and slave":    {core.Pair(2, 1, core.FlushLazy), []int{0, 1}, []int{0, 1}},
		"asynchronous master": {core.Mirror(2, core.FlushLazy), []int{0, 1}, []int{0, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newIdleLog(t, c.policy)
			l.blackout(c.returning...)
			l.expectComplete(c.inSync...)
			l.expectNoReportedLoss()
		})
	}
}

// The power fails at increasing times after the first write, until that write has been acknowledged.
func TestBlackoutDuringTheFirstWriteAfterAnIdlePeriodLosesNothingSilently(t *testing.T) {
	t.Parallel()
	for _, returning := range [][]int{{0, 1}, {1, 2}} {
		for step, acknowledged := 0, false; !acknowledged; step++ {
			l := newIdleLog(t, core.InSync(3, 2, core.FlushLazy))
			var o outcome
			l.observer.Ask(&request.Append{Appends: []core.Append{{Stream: l.stream().ID, To: &o,
				Records: []core.Record{{Stamp: -1, Value: []byte("x")}}}}})
			acknowledged = l.w.Until(core.Time(step*step)*100*core.Microsecond, func() bool { return len(o.got) == 1 })
			l.blackout(returning...)
			if leader := l.stream().Leader; leader != 0 && acknowledged {
				t.Fatalf("node %d leads without the acknowledged record", leader)
			} else if leader != 0 {
				l.expectComplete(returning...)
				l.expectNoReportedLoss()
			}
		}
	}
}

func TestTruncatedReplicasKeepWaitingAfterTheyBecomeIdle(t *testing.T) {
	t.Parallel()
	l := newIdleLog(t, core.InSync(3, 2, core.FlushLazy))
	l.write(3)
	l.replica(2).Kill("test") // only this replica keeps the records
	l.blackout(0, 1)
	l.idle()
	l.blackout(0, 1)
	if leader := l.stream().Leader; leader != 0 {
		t.Fatalf("node %d leads without the acknowledged records", leader)
	}
	l.start(2)
	l.expectComplete(0, 1, 2)
}

func TestFollowerReplacesALeaderThatStartsFromAnIdleSnapshot(t *testing.T) {
	t.Parallel()
	l := newIdleLog(t, core.Pair(2, 1, core.FlushLazy))
	l.observer = l.replica(2)
	snapshot := l.replica(0).fs.Clone()
	l.write(10)
	l.kill(0)
	l.replica(0).fs = snapshot
	l.start(0)
	l.expectComplete(0, 1)
	l.expectNoReportedLoss()
}
