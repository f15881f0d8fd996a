package catalog

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/planner"
)

// startNew adds a node without making a plan.
func (z *zonedCluster) startNew(zone string) core.NodeID {
	z.zones += zone
	id := core.NodeID(len(z.zones))
	z.start(id)
	return id
}

// planOnly applies plans while no replica catches up, and returns the number of moves.
func (z *zonedCluster) planOnly(with planner.Input) (moves int) {
	z.t.Helper()
	for range 100 {
		plan, any := planner.Plan(z.c.View(), with)
		if !any {
			return moves
		}
		moves += len(plan.Moves)
		z.must(Arrange(plan))
	}
	z.t.Fatalf("plans do not end:\n%s", z.c.Describe())
	return 0
}

// convergeWith is converge for another planner.Input.
func (z *zonedCluster) convergeWith(with planner.Input) {
	for z.planOnly(with); z.catchUp(0); {
		z.planOnly(with)
	}
}

func TestUnusableThirdZoneDoesNotCostSiteTolerance(t *testing.T) {
	for _, zone := range []string{"x", "-", "w"} {
		z := newZonedCluster(t, core.ClusterVersion, "aabbW")
		z.defineKinds("")
		stray := z.startNew(zone)
		full := planning(z.c)
		full.Roomy = func(id core.NodeID) bool { return id != stray }
		z.convergeWith(full)
		p := core.Majority(3).WithMinZones(2)
		z.must(Put(core.Peer{}, []core.Change{{Stream: "raft-queue0", Alter: &core.Alteration{Policy: &p}}}))
		z.want("full", "raft", "Waabb")

		z.kill(stray)
		z.converge()
		z.must(Put(core.Peer{}, []core.Change{{Stream: "raft-queue1", Alter: &core.Alteration{Policy: &p}}}))
		z.define("raft-new", core.Majority(3))
		z.want("stopped", "raft", "Waabb")
	}
}

func TestMinZonesAppliesToAStreamThatIsPinnedInOneZone(t *testing.T) {
	z := newZonedCluster(t, core.ClusterVersion, "aab")
	z.define("s", core.Mirror(2, core.FlushEach), 1, 2)
	p := core.Mirror(2, core.FlushEach).WithMinZones(2)
	z.must(Put(core.Peer{}, []core.Change{{Stream: "s", Alter: &core.Alteration{Policy: &p}}}))
	z.converge()
	if got := z.c.ByName("s").Policy; got != p {
		t.Errorf("policy %+v, want %+v", got, p)
	}
	z.want("altered", "s", "aa")
	z.must(Move("s", []core.NodeID{1, 3}))
}

func TestAddedRaftReplicasCountAgainstTheLimit(t *testing.T) {
	z := newZonedCluster(t, core.ClusterVersion, "aabW")
	z.addPartitions(0, 30, core.Majority(3))
	z.startNew("b")
	with := planning(z.c)
	if moves := z.planOnly(with); moves == 0 || moves > with.Most {
		t.Errorf("%d replicas are copied at once, want 1 to %d", moves, with.Most)
	}
	z.converge()
	z.want("grown", "p/", "Waabb")
}

// Later cluster versions cancel such moves.
func TestMovesToAnAbsentNodeDoNotBlockOthers(t *testing.T) {
	z := newZonedCluster(t, int(ruleSafeMoves)-1, "aaabb")
	z.addPartitions(0, 30, core.Majority(3))
	lost := z.startNew("c")
	with := planning(z.c)
	with.Absent = func(id core.NodeID) bool { return !z.c.nodes[id].alive }
	stuck := z.planOnly(with)
	z.kill(lost)
	z.startNew("c")
	z.convergeWith(with)
	repaired := 0
	for _, s := range z.c.List("p/") {
		if z.spreadOf(z.c.streams[s.ID]) == "abc" {
			repaired++
		}
	}
	if stuck < with.Most-1 || repaired != 30-stuck {
		t.Errorf("%d of 30 partitions are repaired while %d wait for the absent node", repaired, stuck)
	}
	z.must(Drain(core.Draining{Node: 1}))
	z.convergeWith(with)
	if left := planner.Leaving(z.c.View(), 1, with).Copies; left > stuck {
		t.Errorf("%d replicas remain on the drained node, want at most %d", left, stuck)
	}
}

func TestPenaltyBlocksOnlyLeadershipsOfItsNode(t *testing.T) {
	z := newZonedCluster(t, core.ClusterVersion, "aab")
	z.addPartitions(0, 24, core.InSync(3, 2, core.FlushLazy))
	penalized := z.startNew("c")
	with := planning(z.c)
	with.Penalized = func(id core.NodeID) bool { return id == penalized }
	with.Cut = func(_, _ core.NodeID) bool { return true }
	z.convergeWith(with)
	z.want("cut off", "p/", "aab")

	with.Cut = planning(z.c).Cut
	z.convergeWith(with)
	z.want("penalized", "p/", "abc")
	if leaders, _ := z.perNode(); leaders[penalized-1] != 0 {
		t.Errorf("preferred leaders %v, want none on node %d", leaders, penalized)
	}
	z.converge()
	if leaders, _ := z.perNode(); leaders[penalized-1] == 0 {
		t.Errorf("preferred leaders %v after the penalty, want some on node %d", leaders, penalized)
	}
}

func TestNewNodeRelievesOneThatIsLowOnSpace(t *testing.T) {
	z := newZonedCluster(t, core.ClusterVersion, "---")
	z.addPartitions(0, 24, core.InSync(3, 2, core.FlushLazy))
	z.startNew("-")
	with := planning(z.c)
	with.Roomy = func(id core.NodeID) bool { return id != 1 }
	z.convergeWith(with)
	if _, replicas := z.perNode(); replicas[0] > 18 {
		t.Errorf("replicas %v, want at most 18 on node 1", replicas)
	}
}
