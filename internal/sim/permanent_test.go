package sim

import (
	"testing"

	"trine/internal/core"
)

// These are reduced from seeds of the liveness and status checks that have failed.

// story plays on a new cluster with a light world, and reports the findings.
func story(t *testing.T, nodes int, witness core.NodeID, play func(r *runner)) {
	t.Helper()
	t.Parallel()
	rep := runWith(nodes, 1, nil, "", func(r *runner) {
		if r.w.light, r.w.witness = true, witness; r.begin() {
			play(r)
		}
	})
	for _, f := range rep.Broken {
		t.Error(f)
	}
}

// idle defines a stream without clients.
func (r *runner) idle(p core.Policy, at ...core.NodeID) *subject {
	s := r.subject("idle", p, false)
	s.at = at
	r.define(s)
	r.w.Run(2 * core.Second)
	return s
}

// leaderChanges counts how often a node sees a new leader of a stream within a period.
func (r *runner) leaderChanges(n *Node, s *subject, period core.Time) (changes int) {
	leader := n.Streams[s.name].Leader
	for end := r.w.now + period; r.w.now < end; r.w.Run(100 * core.Millisecond) {
		if now := n.Streams[s.name].Leader; now != 0 && now != leader {
			leader, changes = now, changes+1
		}
	}
	return changes
}

// alternate injects and repairs a fault in turns, until the test ends.
func (r *runner) alternate(f *lastingFault, down, up core.Time) {
	r.inject(f)
	r.w.After(down, func() { r.repair(f) })
	r.w.After(down+up, func() { r.alternate(f, down, up) })
}

func TestLeaderElectedWithAStalledDiskIsReplaced(t *testing.T) {
	story(t, 5, 0, func(r *runner) {
		s := r.open("log", core.Mirror(3, core.FlushEach), false, 3, 4, 5)
		r.w.Nodes[3].StallDisk()
		r.w.Nodes[2].Kill("test")
		if r.w.Run(500 * core.Millisecond); r.w.Nodes[0].Streams[s.name].Leader != 4 {
			t.Fatal("the stalled node was not elected")
		}
		if err := serves(r.w, r.w.Nodes[0], r.w.Nodes[0].Streams[s.name], 3*core.Second); err != nil {
			t.Error(err)
		}
	})
}

func TestDeliveriesDelayedByACutAreNotRepeatedAfterIt(t *testing.T) {
	story(t, 3, 0, func(r *runner) {
		r.open("queue", core.Single(core.FlushEach), true, 2)
		for range 3 {
			r.w.Drop(2, 3)
			r.w.Run(5 * core.Second) // node 2 gives what it sent to node 3 to other consumers
			r.w.Reconnect(2, 3)
			r.w.Run(core.Second)
		}
	})
}

func TestPreferredLeaderThatKeepsFailingDoesNotLeadAgain(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{faultPaused, faultFull} {
		t.Run(kind, func(t *testing.T) {
			story(t, 3, 0, func(r *runner) {
				s := r.idle(core.Majority(3), 3, 1, 2)
				s.meter = &serviceMeter{w: r.w, pending: map[operationKey]*operation{}}
				s.produce(r.w.Nodes[0])
				r.alternate(&lastingFault{kind: kind, node: r.w.Nodes[2], free: OnlyReserve}, 2500*core.Millisecond, 5*core.Second)
				if changes := r.leaderChanges(r.w.Nodes[0], s, 60*core.Second); changes != 1 {
					t.Errorf("the leader changed %d times, want 1", changes)
				}
			})
		})
	}
}

func TestPartiallyConnectedLeaderDoesNotKeepYieldingToAFlappingNode(t *testing.T) {
	for _, kind := range []string{faultStalled, faultKilled, faultFull} {
		t.Run(kind, func(t *testing.T) {
			story(t, 5, 0, func(r *runner) {
				s := r.open("log", core.Mirror(2, core.FlushEach), false, 4, 5)
				s.rests = kind == faultKilled
				r.w.Disconnect(4, 3)
				r.alternate(&lastingFault{kind: kind, node: r.w.Nodes[4], free: OnlyReserve}, 2*core.Second, 2*core.Second)
				r.w.Run(12 * core.Second)
				if changes := r.leaderChanges(r.w.Nodes[0], s, 12*core.Second); changes > 0 {
					t.Errorf("the leader changed %d more times", changes)
				}
			})
		})
	}
}

func TestIdleGroupUsesItsWitnessAtOnceIfAReplicaIsKnownToBeStalled(t *testing.T) {
	story(t, 3, 3, func(r *runner) {
		s := r.idle(core.Majority(3), 1, 2)
		r.w.Nodes[1].StallDisk()
		r.w.Nodes[1].probeDisk()
		r.w.Run(3 * core.Second)
		if err := serves(r.w, r.w.Nodes[0], r.w.Nodes[0].Streams[s.name], 500*core.Millisecond); err != nil {
			t.Error(err)
		}
	})
}

func TestStalledMetadataLeaderYieldsToANodeThatCannotRegister(t *testing.T) {
	story(t, 3, 3, func(r *runner) {
		r.w.Run(2 * core.Second)
		returning := r.w.Nodes[1]
		returning.Kill("test")
		r.w.Run(2 * core.Second)
		r.w.Nodes[0].StallDisk()
		r.start(returning)
		if !r.w.Until(3*core.Second, func() bool { return returning.Member }) {
			t.Error("the node has not rejoined")
		}
	})
}

func TestReplicaWithoutSpaceStaysOutOfSyncUntilItHasSpace(t *testing.T) {
	story(t, 3, 0, func(r *runner) {
		s := r.open("log", core.InSync(2, 1, core.FlushEach), false, 1, 2)
		leader := r.w.Nodes[0]
		r.w.Nodes[1].FillDisk(OnlyReserve)
		r.w.Run(core.Second)
		if r.w.Until(3*core.Second, func() bool { return leader.Streams[s.name].InSyncCount() == 2 }) {
			t.Error("the replica is in sync although it refuses messages")
		}
		s.stop = true
		r.w.Nodes[1].RepairDisk()
		if !r.w.Until(3*core.Second, func() bool { return leader.Streams[s.name].InSyncCount() == 2 }) {
			t.Error("the replica has space and is not in sync")
		}
	})
}

func TestNodeWhoseFenceIsPendingIsNotShownAsReachable(t *testing.T) {
	story(t, 3, 0, func(r *runner) {
		w := r.w
		w.Run(2 * core.Second)
		w.SlowDisks(900 * core.Millisecond) // the fence takes long to commit
		w.Nodes[2].Pause()
		w.Run(1200 * core.Millisecond)
		w.Nodes[2].Resume()
		w.Run(400 * core.Millisecond)
		if i := w.Nodes[0].info(3); !i.Alive || i.Reachable() {
			t.Errorf("want a node that is alive and not reachable, got %+v", i)
		}
		if !w.Until(2*core.Second, func() bool { return !w.Nodes[0].info(3).Alive }) {
			t.Error("no fence was pending")
		}
	})
}
