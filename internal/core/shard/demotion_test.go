package shard

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/health"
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
