package shard

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/health"
	"trine/internal/core/replica"
)

func TestSuccessorIsCaughtUpAndHasTheLowestPenalty(t *testing.T) {
	const slow, probation = health.PenaltySlow, health.PenaltyProbation
	for _, tt := range []struct {
		name          string
		second, third int // their penalties
		lagging       core.NodeID
		want          core.NodeID
	}{
		{"equal penalties", 0, 0, 0, 2},
		{"the second is healthier", 0, probation, 0, 2},
		{"the third is healthier", probation, 0, 0, 3},
		{"the healthier second lags", 0, probation, 2, 3},
		{"the healthier third lags", probation, 0, 3, 2},
		{"only a lagging replica is healthier", 0, slow, 2, 2},
		{"none is healthier than the leader", slow, slow, 0, 0},
	} {
		c := newTestCluster(t, 3)
		n, id := c.nodes[0], c.define("log", core.Majority(3), 1, 2, 3)
		c.drop = func(_ core.NodeID, s Send) bool {
			m, ok := s.Msg.(*core.Replicate)
			return ok && m.Stream == id && s.To == tt.lagging
		}
		for range 30 {
			c.write(n, id)
		}
		n.ownHealth().Penalty = slow
		n.report(2, core.Health{Penalty: tt.second})
		n.report(3, core.Health{Penalty: tt.third})
		if got := n.fitterReplica(n.copies[id]); got != diskID(tt.want) {
			t.Errorf("%s: chose the disk %d, want %d", tt.name, got, diskID(tt.want))
		}
	}
}

// If a link is cut, either the leader or the follower must go. Removing both would cost a replica for nothing.
func TestLeaderRemovesAnUnreachableFollowerUnlessItCanTransferLeadership(t *testing.T) {
	for thirdPenalty, want := range map[int]bool{0: false, health.PenaltySlow: true} {
		c := newTestCluster(t, 3)
		n, id := c.nodes[0], c.define("log", core.InSync(3, 2, core.FlushEach), 1, 2, 3)
		n.ownHealth().Penalty, n.ownHealth().Unreachable = health.PenaltyProbation, []core.NodeID{2}
		n.report(2, core.Health{Penalty: health.PenaltyProbation})
		n.report(3, core.Health{Penalty: thirdPenalty})
		if got := n.dispensable(n.copies[id], 2); got != want {
			t.Errorf("with a penalty of %d on the third node, removing the follower = %v, want %v", thirdPenalty, got, want)
		}
	}
}

func TestDemotedFollowerIsRemovedOnlyIfEnoughReplicasRemain(t *testing.T) {
	stalled, slow := core.Health{Demoted: true, Disk: core.DiskStalled}, core.Health{Demoted: true, Disk: core.DiskSlow}
	for _, tt := range []struct {
		name              string
		replicas, minimum int
		second, third     core.Health
		want              bool
	}{
		{"healthy", 3, 1, core.Health{}, core.Health{}, false},
		{"stalled, but not demoted", 3, 1, core.Health{Disk: core.DiskStalled}, core.Health{}, false},
		{"stalled", 3, 2, stalled, core.Health{}, true},
		{"stalled and required", 3, 3, stalled, core.Health{}, false},
		{"stalled, and the leader suffices", 2, 1, stalled, core.Health{}, true},
		{"stalled like the third", 3, 2, stalled, stalled, false},
		{"stalled while the third is slow", 3, 2, stalled, slow, true},
		{"slow", 3, 1, slow, core.Health{}, true},
		{"slow, and the only follower", 2, 1, slow, core.Health{}, false},
	} {
		c := newTestCluster(t, 3)
		n := c.nodes[0]
		id := c.define("log", core.InSync(tt.replicas, tt.minimum, core.FlushEach), []core.NodeID{1, 2, 3}[:tt.replicas]...)
		n.report(2, tt.second)
		n.report(3, tt.third)
		if got := n.dispensable(n.copies[id], 2); got != tt.want {
			t.Errorf("%s: removing the follower = %v, want %v", tt.name, got, tt.want)
		}
	}
}

// A follower with a full disk cannot vote. In other modes, it leaves the in-sync set only once it lags.
func TestFullDiskHindersOnlyARaftLeader(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	raft, mirror := c.define("raft", core.Majority(3), 1, 2, 3), c.define("mirror", core.Mirror(3, core.FlushEach), 1, 2, 3)
	n.report(2, core.Health{Disk: core.DiskFull})
	if !n.dispensable(n.copies[raft], 2) || n.dispensable(n.copies[raft], 3) || n.dispensable(n.copies[mirror], 2) {
		t.Error("only the Raft leader must stop waiting, and only for the node with the full disk")
	}
}

func TestLeadershipMovesOnlyToAReplicaThatIsBetterOff(t *testing.T) {
	const small, relapsed, full = health.PenaltyProbation + 1, health.PenaltyRelapsed, health.PenaltyFull
	type change = func(*testNode, *core.Stream)
	lowOnSpace := func(n *testNode, _ *core.Stream) { n.peers[1].cramped = true }
	movesTo := func(nodes ...core.NodeID) change { return func(_ *testNode, s *core.Stream) { s.To = nodes } }
	settlesIn := func(wait core.Time, penalty int) change {
		return func(n *testNode, _ *core.Stream) {
			n.report(1, core.Health{Penalty: penalty})
			n.condition.settledAt = n.now.Mono + wait
		}
	}
	unstable := func(n *testNode, _ *core.Stream) {
		for _, n.info(1).Alive = range []bool{false, true, false, true, false, true} {
			n.detector.Evaluate(n.now, n.membership())
		}
	}
	for _, tt := range []struct {
		name    string
		penalty int // of the leader
		change  change
		want    bool
	}{
		{"healthy", small, func(*testNode, *core.Stream) {}, true},
		{"the mode is changing", full, func(_ *testNode, s *core.Stream) { s.Changing = true }, false},
		{"no automatic failover", full, func(_ *testNode, s *core.Stream) { s.Policy.Election = core.ElectNone }, false},
		{"out of sync", full, func(_ *testNode, s *core.Stream) { s.Members[1].InSync = false }, false},
		{"replaced disk", full, func(_ *testNode, s *core.Stream) { s.Members[1].Disk++ }, false},
		{"disconnected", full, func(n *testNode, _ *core.Stream) { n.peers[1].Disconnected() }, false},
		{"no heartbeat yet", full, func(n *testNode, _ *core.Stream) { n.peers[1].Connected(n.now.Mono, 1) }, false},
		{"full disk", full, func(n *testNode, _ *core.Stream) { n.report(1, core.Health{Disk: core.DiskFull}) }, false},
		{"fenced", full, func(n *testNode, _ *core.Stream) { n.info(1).Alive = false }, false},
		{"leaving", full, func(n *testNode, _ *core.Stream) { n.info(1).Leaving = true }, false},
		{"draining", full, func(n *testNode, _ *core.Stream) { n.info(1).Draining = true }, false},
		{"witness", full, func(n *testNode, _ *core.Stream) { n.info(1).Witness = true }, false},
		{"low on space", full, lowOnSpace, false},
		{"low on space, stalled leader", health.PenaltyStalled, lowOnSpace, true},
		{"stays after a move", small, movesTo(1, 3), true},
		{"moves away", full - 1, movesTo(2, 3), false},
		{"moves away, full leader", full, movesTo(2, 3), true},
		{"unstable", relapsed - 1, unstable, false},
		{"unstable, relapsed leader", relapsed, unstable, true},
		{"settled penalty", small, settlesIn(0, 1), true},
		{"recent penalty", relapsed - 1, settlesIn(1, 1), false},
		{"recent penalty, relapsed leader", relapsed, settlesIn(1, 1), true},
		{"recent penalty elsewhere", small, settlesIn(1, 0), true},
	} {
		n, leader := newTestCluster(t, 2).nodes[1], stubReplica(core.Mirror(2, core.FlushEach), 2, 1)
		tt.change(n, leader.def)
		n.ownHealth().Penalty, n.condition.penalized = tt.penalty, true
		if got := len(n.fitterMembers(leader)) > 0; got != tt.want {
			t.Errorf("%s: the follower may take over = %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestRaftLeaderStaysUnlessAMajorityCanElectASuccessor(t *testing.T) {
	c := newTestCluster(t, 4)
	n, id := c.nodes[0], c.define("log", core.Majority(4), 1, 2, 3, 4)
	n.ownHealth().Penalty = health.PenaltySlow
	for i, want := range []core.DiskID{diskID(2), 0} {
		n.report(core.NodeID(3+i), core.Health{Disk: core.DiskFull})
		if got := n.fitterReplica(n.copies[id]); got != want {
			t.Errorf("%d of 4 disks are full: chose the disk %d, want %d", i+1, got, want)
		}
	}
}

func TestPenalizedLeaderOfAPairBeginsATransfer(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[0], c.define("log", core.Mirror(2, core.FlushEach), 1, 2)
	n.ownHealth().Penalty, n.condition.penalized = health.PenaltySlow, true
	if n.reviewLeaderships(); n.copies[id].yielding == nil {
		t.Error("the leader stays")
	}
}

func TestPenalizedMetadataLeaderRetriesItsTransferAtIntervals(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	group := spyOn(n.agreed, c.now)
	n.ownHealth().Penalty, n.condition.penalized = health.PenaltyProbation, true
	n.info(2).Alive = false // it may be unable to register until another node leads
	for _, step := range []struct {
		name      string
		after     core.Time
		progress  replica.Progress
		leaving   *leaving
		transfers int
	}{
		{"the successor lags", 0, replica.Progress{Lag: core.Second}, nil, 0},
		{"this node is stopping", 0, replica.Progress{}, &leaving{}, 0},
		{"first attempt", 0, replica.Progress{}, nil, 1},
		{"before the retry", yieldRetry - 1, replica.Progress{}, nil, 1},
		{"retry", yieldRetry, replica.Progress{}, nil, 2},
	} {
		step.progress.Disk, step.progress.InSync = diskID(2), true
		n.now.Mono, n.leaving, group.progress = c.now+step.after, step.leaving, []replica.Progress{step.progress}
		if n.tendMetadataLeader(); group.yields != step.transfers {
			t.Errorf("%s: %d transfers, want %d", step.name, group.yields, step.transfers)
		}
	}
}

func TestPlannedTransferNeedsAHealthierTargetUnlessItIsUrgent(t *testing.T) {
	n := newTestCluster(t, 2).nodes[0]
	for _, tt := range []struct {
		own          int
		target       core.Health
		urgent, want bool
	}{
		{0, core.Health{}, false, true},
		{2, core.Health{Penalty: 1}, false, true},
		{1, core.Health{Penalty: 1}, false, false},
		{0, core.Health{Penalty: 1}, true, true},
		{0, core.Health{Disk: core.DiskFull}, true, false},
	} {
		n.ownHealth().Penalty = tt.own
		if n.report(2, tt.target); n.welcomes(diskID(2), tt.urgent) != tt.want {
			t.Errorf("%+v: got %v", tt, !tt.want)
		}
	}
}

func TestLeaderExcludesFollowersByTheirHealth(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	raft, mirror := c.define("raft", core.Majority(3), 1, 2, 3), c.define("mirror", core.Mirror(3, core.FlushEach), 1, 2, 3)
	stalled, lowOnSpace, onProbation := verdict{disk: core.DiskStalled}, verdict{cramped: true}, verdict{demoted: true}
	for _, tt := range []struct {
		name     string
		stream   core.StreamID
		inSync   bool
		follower verdict
		want     replica.Exclusion
	}{
		{"healthy, out of sync", mirror, false, verdict{}, replica.Included},
		{"stalled, out of sync", mirror, false, stalled, replica.Suspended},
		{"stalled, in sync", mirror, true, stalled, replica.Included},
		{"stalled learner", raft, false, stalled, replica.Included},
		{"low on space, out of sync", mirror, false, lowOnSpace, replica.Excluded},
		{"low on space, in sync", mirror, true, lowOnSpace, replica.Included},
		{"learner is low on space", raft, false, lowOnSpace, replica.Included},
		{"mirror on probation", mirror, true, onProbation, replica.Excluded},
		{"voter on probation", raft, true, onProbation, replica.Included},
		{"slow voter", raft, true, verdict{demoted: true, disk: core.DiskSlow}, replica.Excluded},
		{"full metadata voter", core.CatalogStream, true, verdict{disk: core.DiskFull}, replica.Excluded},
		{"deleted stream", 99, true, stalled, replica.Included},
	} {
		n.copies[raft].def.Members[1].InSync, n.copies[mirror].def.Members[1].InSync = tt.inSync, tt.inSync
		n.report(2, core.Health{Disk: tt.follower.disk, Demoted: tt.follower.demoted})
		n.peers[2].cramped = tt.follower.cramped
		if got := n.exclusion(tt.stream, diskID(2)); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestRemainingInSyncReplicasMustSpanTheMinimumOfZones(t *testing.T) {
	n := newTestCluster(t, 4, "a", "b", "a", "b").nodes[0]
	n.report(2, core.Health{Demoted: true, Disk: core.DiskStalled})
	leader := stubReplica(core.Mirror(4, core.FlushEach), 1, 2, 3, 4)
	leader.def.Policy.MinZones = 2
	for _, inSync := range []bool{true, false} {
		if leader.def.Members[3].InSync = inSync; n.dispensable(leader, 2) != inSync {
			t.Errorf("the zone's other replica is in sync = %v: removing the follower = %v", inSync, !inSync)
		}
	}
}
