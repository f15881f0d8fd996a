package catalog

import (
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/planner"
)

const mib = 1 << 20

// measure reports that each in-sync replica has 100 MiB, and that each disk has some free space above its reserve.
func (r *repairCluster) measure(free int64) {
	r.with.Usage, r.with.UsageAt = map[core.NodeID]*core.DiskUsage{}, r.c.revision()
	r.with.MovingFor = func(core.StreamID) core.Time { return 0 }
	for id, n := range r.c.nodes {
		u := &core.DiskUsage{Free: free + 96*mib, Reserved: 96 * mib}
		for _, s := range r.c.copiesOn(id) {
			if r.c.streams[s].inSync(n.Disk) {
				u.Streams = append(u.Streams, core.StreamUsage{Stream: s, Bytes: 100 * mib})
			}
		}
		if n.alive {
			r.with.Usage[id] = u
		}
	}
}

// newFullCluster returns four nodes, of which node 4 is empty, and the others have five partitions.
func newFullCluster(t *testing.T, p core.Policy) *repairCluster {
	r := newRepairCluster(t, "---")
	r.addPartitions(0, 5, p)
	r.startNew("-")
	r.with.Most, r.with.Even = 8, false
	return r
}

func TestRepairCountsAllMovesAgainstTheFreeSpace(t *testing.T) {
	r := newFullCluster(t, core.Majority(3))
	r.kill(1)
	r.measure(304 * mib) // a headroom of 40 MiB leaves room for two replicas
	if moves := r.planOnly(r.with); moves != 2 {
		t.Fatalf("%d moves, want 2", moves)
	}
	r.catchUp(0)
	r.planOnly(r.with) // the report is older than the end of those moves
	r.wantRepair(1, core.RepairBlocked, core.RepairNoSpace)
	if o := r.c.Repair(1).Obstacles[0]; o.Replicas != 3 || o.Target != 4 || o.Bytes/mib != 262 {
		t.Errorf("the obstacle is %+v, want 3 replicas that need 262 MiB on node 4", o)
	}
	r.with.Usage[4].Free += mib
	if _, changes := planner.Plan(r.c.View(), r.with); changes {
		t.Error("a small change of the free space changes the metadata")
	}
	r.measure(400 * mib)
	r.convergeWith(r.with)
	r.wantRepair(1, core.RepairCompleted)
}

func TestDrainReportsTheSpaceThatItLacks(t *testing.T) {
	r := newFullCluster(t, core.InSync(3, 2, core.FlushLazy))
	r.must(Drain(core.Draining{Node: 1}))
	r.measure(204 * mib)
	l := planner.Leaving(r.c.View(), 1, r.with)
	if want := "node 4 needs 29 MiB more for a replica of 100 MiB"; l.Held != 4 || !strings.Contains(l.Stuck[0].Why, want) {
		t.Errorf("got %+v, want 4 replicas with %q", l, want)
	}
	if moves := r.planOnly(r.with); moves != 1 {
		t.Errorf("%d moves, want 1", moves)
	}
}

func TestRebalancingWaitsForSpace(t *testing.T) {
	r := newFullCluster(t, core.Majority(3))
	blocked := func() core.RepairObstacle {
		r.convergeWith(r.with)
		d, _ := r.c.Document(core.RebalancingKey)
		return core.DecodeObstacle(d.Value)
	}
	r.with.Even = true
	if r.measure(104 * mib); blocked().Bytes/mib != 17 || len(r.c.copiesOn(4)) != 0 {
		t.Fatalf("the obstacle is %+v, and node 4 has %d replicas", blocked(), len(r.c.copiesOn(4)))
	}
	if r.measure(1000 * mib); blocked().Reason != "" || len(r.c.copiesOn(4)) < 3 {
		t.Errorf("the obstacle is %+v, and node 4 has %d replicas", blocked(), len(r.c.copiesOn(4)))
	}
}

func TestPlannedMovesAreCanceled(t *testing.T) {
	for reason, happen := range map[string]func(*repairCluster){
		"the target has too little disk space": func(r *repairCluster) { r.measure(99 * mib) },
		"the target is down":                   func(r *repairCluster) { r.kill(4) },
		"the failed node has returned": func(r *repairCluster) {
			r.start(1)
			s := r.c.ByName("s")
			r.must(InSync([]InSyncChange{{Stream: s.ID, Gen: s.Gen, Epoch: s.Epoch, Disk: r.c.nodes[1].Disk, Add: true}}))
		},
		"the move makes no progress": func(r *repairCluster) {
			r.with.MovingFor = func(core.StreamID) core.Time { return 2*core.Minute + 1 }
			if plan, _ := planner.Plan(r.c.View(), r.with); len(plan.Moves) > 0 {
				r.t.Errorf("a long move that makes progress is canceled: %+v", plan.Moves)
			}
			r.with.Usage[4].Idle = 2*core.Minute + 1
		},
	} {
		for _, p := range []core.Policy{core.Majority(3), core.InSync(3, 2, core.FlushLazy)} {
			r := newRepairCluster(t, "---")
			r.define("s", p, 1)
			r.startNew("-")
			before := r.nodes("s")
			r.kill(1)
			r.with.Even = false
			r.measure(200 * mib)
			r.planOnly(r.with)
			r.reload()
			happen(r)
			plan, _ := planner.Plan(r.c.View(), r.with)
			r.must(Arrange(plan))
			if len(plan.Moves) != 1 || plan.Moves[0].Cancel != reason || r.c.ByName("s").To != nil || !slices.Equal(r.nodes("s"), before) {
				t.Errorf("%s, %s: planned %+v, which leads to\n%s", reason, p.Mode(), plan.Moves, r.c.Describe())
			}
		}
	}
}

func TestOperatorsMoveOutlastsItsTarget(t *testing.T) {
	r := newRepairCluster(t, "----")
	r.define("s", core.Mirror(3, core.FlushEach), 1, 2, 3)
	r.must(Move("s", []core.NodeID{1, 2, 4}))
	r.kill(4)
	r.kill(3)
	r.start(3)
	r.downFor(0)
	r.convergeWith(r.with)
	if s := r.c.ByName("s"); s.To == nil || s.InSyncCount() != 3 {
		t.Errorf("the move was canceled, or has dropped a replica: %s", r.c.DescribeStream(s.ID))
	}
}

func TestMoveWaitsForAPartialReplica(t *testing.T) {
	for _, p := range repairedPolicies {
		r := newRepairCluster(t, "----")
		r.define("s", p, []core.NodeID{1, 2, 3}[:p.Copies]...)
		r.must(Move("s", []core.NodeID{4, 2, 3}[:p.Copies]))
		ids := []core.StreamID{r.c.ByName("s").ID}
		r.must(MarkPartial(PartialChanges{By: r.c.nodes[4].Peer, Partial: ids}))
		r.reload()
		if r.convergeWith(r.with); !slices.Contains(r.nodes("s"), 1) || r.c.ByName("s").Leader == 4 {
			t.Errorf("while node 4 is partial: %s", r.c.DescribeStream(ids[0]))
		}
		r.must(MarkPartial(PartialChanges{By: r.c.nodes[4].Peer, Complete: ids}))
		if r.convergeWith(r.with); slices.Contains(r.nodes("s"), 1) || r.c.ByName("s").To != nil {
			t.Errorf("after node 4 is complete: %s", r.c.DescribeStream(ids[0]))
		}
	}
}

func TestMoveWaitsForAnEarlierPartialReplicaOnlyIfItWouldLeaveFewerCompleteOnes(t *testing.T) {
	for waits, to := range map[bool][]core.NodeID{false: {4, 2, 3}, true: {2, 3}} {
		r := newRepairCluster(t, "----")
		r.define("s", core.Mirror(3, core.FlushEach), 1, 2, 3)
		id := r.c.ByName("s").ID
		r.must(MarkPartial(PartialChanges{By: r.c.nodes[2].Peer, Partial: []core.StreamID{id}}))
		r.must(Move("s", to))
		if r.convergeWith(r.with); slices.Contains(r.nodes("s"), 1) != waits {
			t.Errorf("after a move to %v: %s", to, r.c.DescribeStream(id))
		}
	}
}

func TestFreeingTheReportedSpaceUnblocksARepair(t *testing.T) {
	r := newFullCluster(t, core.Majority(3))
	r.kill(1)
	r.measure(50 * mib)
	r.planOnly(r.with)
	r.with.Usage[4].Free += r.c.Repair(1).Obstacles[0].Bytes
	if moves := r.planOnly(r.with); moves != 5 {
		t.Errorf("%d moves, want 5", moves)
	}
}

func TestLowerReplicationFactorDropsThePartialReplica(t *testing.T) {
	r := newRepairCluster(t, "---")
	r.define("s", core.Mirror(3, core.FlushEach), 1)
	partial := r.nodes("s")[1]
	r.must(MarkPartial(PartialChanges{By: r.c.nodes[partial].Peer, Partial: []core.StreamID{r.c.ByName("s").ID}}))
	r.must(Put(core.Peer{}, []core.Change{{Stream: "s", Alter: &core.Alteration{Policy: new(core.Mirror(2, core.FlushEach))}}}))
	if s := r.c.ByName("s"); slices.Contains(r.nodes("s"), partial) || s.Partial != nil {
		t.Errorf("node %d was partial: %s, partial %v", partial, r.c.DescribeStream(s.ID), s.Partial)
	}
}

func TestReturningNodeIsTheOnlyTargetOfRebalancing(t *testing.T) {
	for _, zones := range []string{"----", "-----", "aabbcc"} {
		r := newRepairCluster(t, zones)
		r.addPartitions(0, 7, core.Majority(3))
		r.convergeWith(r.with)
		r.with.Roomy = func(id core.NodeID) bool { return id != 4 } // makes the repair uneven
		r.kill(1)
		r.planOnly(r.with)
		r.with.Even = false
		r.convergeWith(r.with)
		r.with.Roomy, r.with.Even = planning(r.c).Roomy, true
		r.start(1)
		r.reload()
		for plan, any := planner.Plan(r.c.View(), r.with); any; plan, any = planner.Plan(r.c.View(), r.with) {
			for _, m := range plan.Moves {
				if slices.ContainsFunc(m.To, func(id core.NodeID) bool { return id != 1 && r.c.streams[m.Stream].MemberOn(id) < 0 }) {
					t.Fatalf("%s: %s moves to %v", zones, r.c.DescribeStream(m.Stream), m.To)
				}
			}
			r.must(Arrange(plan))
			for r.catchUp(0) {
			}
		}
		if got := len(r.c.copiesOn(1)); got < 2 {
			t.Errorf("%s: node 1 has %d replicas after its return", zones, got)
		}
	}
}

func TestUsageIsNeededOnlyIfAReplicaCanMove(t *testing.T) {
	r := newRepairCluster(t, "---")
	r.addPartitions(0, 6, core.Majority(3))
	r.convergeWith(r.with)
	if r.kill(1); planner.NeedsUsage(r.c.View(), r.with) {
		t.Error("the usage is needed although no node can take a replica")
	}
	if r.startNew("-"); !planner.NeedsUsage(r.c.View(), r.with) {
		t.Error("the usage is not needed although node 4 can take replicas")
	}
}
