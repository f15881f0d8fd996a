package catalog

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/planner"
)

// admitAtOnce adds the replicas that the planner would admit with unlimited disks, as part of the last
// command. Tests of other subjects use it, so that they need not plan after each command.
func admitAtOnce(c *Catalog) {
	with := planning(c)
	with.Most, with.Even, with.DownFor = 0, false, func(core.NodeID) core.Time { return 0 }
	with.MovingFor = func(core.StreamID) core.Time { return 0 }
	with.Usage = map[core.NodeID]*core.DiskUsage{}
	for id, n := range c.nodes {
		if n.alive {
			with.Usage[id] = &core.DiskUsage{Free: -1}
		}
	}
	for more := planner.WantsReplicas(c.View()); more; {
		plan, _ := planner.Plan(c.View(), with)
		more = false
		for i := range plan.Admissions {
			more = c.moves().admit(&plan.Admissions[i]) || more
		}
	}
}

// admissionCluster has three nodes, and streams of 100 MiB whose only replica is on node 1.
type admissionCluster struct{ *repairCluster }

func newAdmissionCluster(t *testing.T, p core.Policy, names ...string) admissionCluster {
	r := admissionCluster{newRepairCluster(t, "---")}
	r.with.Even = false
	for _, name := range names {
		r.must(Put(core.Peer{}, []core.Change{{Define: &core.Definition{Name: name, Policy: p, At: []core.NodeID{1}}}}))
	}
	return r
}

// request applies a command without admitting anything.
func (r admissionCluster) request(command []byte) {
	r.t.Helper()
	if err := Outcome("apply", r.c.Apply(r.c.Applied()+1, command)); err != nil {
		r.t.Fatal(err)
	}
	sameState(r.t, r.c, again(r.t, r.c))
}

func (r admissionCluster) alter(name string, p core.Policy, at ...core.NodeID) {
	r.t.Helper()
	r.request(Put(core.Peer{}, []core.Change{{Stream: name, Alter: &core.Alteration{Policy: &p, At: at}}}))
}

// planWith makes and applies one plan for disks with that much space above their reserve.
func (r admissionCluster) planWith(free int64) {
	r.t.Helper()
	r.measure(free)
	if plan, ok := planner.Plan(r.c.View(), r.with); ok {
		r.request(Arrange(plan))
	}
}

func (r admissionCluster) wantNodes(name string, want ...core.NodeID) {
	r.t.Helper()
	if got := core.NodesOf(r.c.ByName(name).Members); !slices.Equal(got, want) {
		r.t.Fatalf("%s has replicas on %v, want %v", name, got, want)
	}
}

func (r admissionCluster) wantWaiting(streams int) {
	r.t.Helper()
	if o := planner.ReplicasBlocked(r.c.View()); o.Replicas != streams || (o.Bytes > 0) != (streams > 0) {
		r.t.Fatalf("the recorded obstacle is %+v, want one for %d streams", o, streams)
	}
}

// Each way to request replicas passes through the same states.
func TestRequestedReplicasWaitForSpace(t *testing.T) {
	one, three := core.Mirror(1, core.FlushEach), core.Mirror(3, core.FlushEach)
	for name, c := range map[string]struct {
		from, to core.Policy
		request  func(admissionCluster)
	}{
		"higher factor":      {one, three, func(r admissionCluster) { r.alter("s", three) }},
		"factor with nodes":  {one, three, func(r admissionCluster) { r.alter("s", three, 1, 2, 3) }},
		"move":               {one, three, func(r admissionCluster) { r.request(Move("s", []core.NodeID{1, 2, 3})) }},
		"higher Raft factor": {core.Majority(1), core.Majority(3), func(r admissionCluster) { r.alter("s", core.Majority(3)) }},
	} {
		t.Run(name, func(t *testing.T) {
			r := newAdmissionCluster(t, c.from, "s")
			c.request(r)
			r.wantNodes("s", 1)
			if !planner.WantsReplicas(r.c.View()) || !planner.NeedsUsage(r.c.View(), r.with) {
				t.Fatal("the request does not call for a plan with the disk usage")
			}
			r.planWith(110 * mib) // the headroom is 20 MiB
			r.wantNodes("s", 1)
			r.wantWaiting(1)

			r.planWith(130 * mib)
			r.wantNodes("s", 1, 2, 3)
			r.wantWaiting(0)
			r.planWith(115 * mib) // live writes may use half of the headroom
			r.wantNodes("s", 1, 2, 3)
			r.planWith(105 * mib)
			r.wantNodes("s", 1)
			if got := r.c.ByName("s").Policy; got != c.to {
				t.Fatalf("the withdrawal has changed the policy to %+v", got)
			}
		})
	}
}

func TestWaitingReplicasCanBeTakenBack(t *testing.T) {
	one, three := core.Mirror(1, core.FlushEach), core.Mirror(3, core.FlushEach)
	for _, at := range [][]core.NodeID{nil, {1, 2, 3}} {
		r := newAdmissionCluster(t, one, "s")
		r.alter("s", three, at...)
		r.planWith(0)
		r.wantWaiting(1)
		r.alter("s", one)
		r.planWith(1000 * mib)
		r.wantNodes("s", 1)
		r.wantWaiting(0)
	}
}

func TestAdmissionCountsAllNewReplicasAgainstTheFreeSpace(t *testing.T) {
	r := newAdmissionCluster(t, core.Mirror(1, core.FlushEach), "a", "b", "c")
	for _, name := range []string{"a", "b", "c"} {
		r.alter(name, core.Mirror(3, core.FlushEach))
	}
	for range 2 {
		r.planWith(250 * mib)
		r.wantNodes("b", 1, 2, 3)
		r.wantNodes("c", 1)
		r.wantWaiting(1)
	}
}

func TestReplicaThatWasInSyncIsNotWithdrawn(t *testing.T) {
	r := newAdmissionCluster(t, core.Mirror(1, core.FlushEach), "s")
	r.alter("s", core.Mirror(3, core.FlushEach))
	r.planWith(1000 * mib)
	s := r.c.ByName("s")
	for _, add := range []bool{true, false} {
		r.request(InSync([]InSyncChange{{Stream: s.ID, Epoch: s.Epoch, Gen: s.Gen, Disk: s.Members[1].Disk, Add: add}}))
	}
	r.planWith(0)
	r.wantNodes("s", 1, 2)
}

func TestWaitingMoveEndsWhenItsTargetIsDrained(t *testing.T) {
	r := newAdmissionCluster(t, core.Mirror(1, core.FlushEach), "s")
	r.request(Move("s", []core.NodeID{2}))
	r.planWith(0)
	if s := r.c.ByName("s"); s.To == nil {
		t.Fatalf("the waiting move has ended: %s", r.c.DescribeStream(s.ID))
	}
	r.request(Drain(core.Draining{Node: 2}))
	r.planWith(1000 * mib)
	r.wantNodes("s", 1)
	r.wantWaiting(0)
	if s := r.c.ByName("s"); s.To != nil || len(s.At) != 0 {
		t.Fatalf("the move to a drained node remains: %s", r.c.DescribeStream(s.ID))
	}
}

func TestSoleVoterWaitsForTwoMore(t *testing.T) {
	r := newAdmissionCluster(t, core.Majority(1), "three", "two")
	r.kill(3)
	r.alter("three", core.Majority(3))
	r.alter("two", core.Majority(2))
	r.planWith(1000 * mib)
	r.wantNodes("three", 1)
	r.wantNodes("two", 1, 2)
	if planner.WantsReplicas(r.c.View()) {
		t.Error("the planner would keep planning for a group that cannot grow")
	}
	r.startNew("-")
	r.planWith(1000 * mib)
	if got := len(r.c.ByName("three").Members); got != 3 {
		t.Errorf("the group has %d replicas after a third node has joined, want 3", got)
	}
}

func TestConnectionsQueueStaysOnItsDrainedNode(t *testing.T) {
	r := newAdmissionCluster(t, core.Policy{})
	declare := func(name string) {
		owner := core.Owner{Node: 3, Incarnation: r.c.nodes[3].Incarnation, Conn: 1}
		d := core.Definition{Name: name, Policy: core.Single(core.FlushLazy), At: []core.NodeID{3}, Owner: owner}
		r.request(Put(core.Peer{}, []core.Change{{Define: &d}}))
	}
	declare("before")
	r.request(Drain(core.Draining{Node: 3}))
	declare("during")
	r.planWith(1000 * mib)
	r.wantNodes("before", 3)
	r.wantNodes("during", 3)
	if left := planner.Leaving(r.c.View(), 3, r.with).Copies; left != 0 {
		t.Errorf("the drain waits for %d replicas", left)
	}
	r.request(removeNow(r.c, 3, true))
	if r.c.ByName("before") != nil {
		t.Error("the queue outlives its node")
	}
}

func BenchmarkPlanWithTenThousandWaitingStreams(b *testing.B) {
	c := New(1, []core.Member{{Node: 1, Disk: 16, InSync: true}})
	apply := func(command []byte) { c.Apply(c.Applied()+1, command) }
	apply(Raise(core.Raise{To: core.ClusterVersion}))
	with := planning(c)
	with.Even, with.Usage = false, map[core.NodeID]*core.DiskUsage{}
	for id := core.NodeID(1); id <= 3; id++ {
		apply(Register(core.Peer{Node: id, Disk: core.DiskID(id * 16), Incarnation: 1}, Registration{}))
		with.Usage[id] = &core.DiskUsage{Reserved: mib}
		for i := 0; id == 1 && i < 10000; i++ {
			d := core.Definition{Name: fmt.Sprint("queue-", i), Policy: core.Mirror(3, core.FlushEach)}
			apply(Put(core.Peer{}, []core.Change{{Define: &d}}))
		}
	}
	for b.Loop() {
		if plan, _ := planner.Plan(c.View(), with); plan.Waiting == nil || plan.Waiting.Replicas != 10000 {
			b.Fatalf("the plan records %+v", plan.Waiting)
		}
	}
}

func TestRepairReportsAMoveThatWaitsForSpace(t *testing.T) {
	r := admissionCluster{newRepairCluster(t, "-----")}
	r.with.Even = false
	r.must(Put(core.Peer{}, []core.Change{{Define: &core.Definition{Name: "s", Policy: core.Majority(3), At: []core.NodeID{1, 2, 3}}}}))
	r.request(Move("s", []core.NodeID{1, 2, 4}))
	r.request(Fence(r.c.nodes[3].Peer))
	r.planWith(0)
	r.wantRepair(3, core.RepairBlocked, core.RepairNoSpace)
	r.planWith(1000 * mib)
	r.wantNodes("s", 1, 2, 4, 3)
}
