package shard

import (
	"testing"

	"trine/internal/core"
)

func TestCutOffLeaderChoosesAFollowerThatCanCommit(t *testing.T) {
	type ids = []core.NodeID
	threeOfFour := core.InSync(4, 3, core.FlushEach)
	for _, tt := range []struct {
		name        string
		policy      core.Policy
		unreachable ids
		secondLacks ids // what node 2 reports as unreachable
		want        core.NodeID
	}{
		{"no link is cut", threeOfFour, nil, nil, 0},
		{"two followers suffice", threeOfFour, ids{3}, nil, 0},
		{"all followers are cut off", threeOfFour, ids{2, 3, 4}, nil, 2},
		{"two followers are cut off", threeOfFour, ids{3, 4}, nil, 3},
		{"the first of them has too few links", threeOfFour, ids{3, 4}, ids{3}, 4},
		{"both have too few links", threeOfFour, ids{3, 4}, ids{3, 4}, 0},
		{"the successor would need this node", core.InSync(4, 4, core.FlushEach), ids{3}, nil, 0},
		{"Raft elects", core.Majority(4), ids{2, 3, 4}, nil, 0},
		{"no automatic failover", core.Pair(4, 3, core.FlushEach), ids{3, 4}, nil, 0},
	} {
		c := newTestCluster(t, 5)
		n := c.nodes[0]
		replica := n.copies[c.define("log", tt.policy, 1, 2, 3, 4)]
		n.report(2, core.Health{Unreachable: tt.secondLacks})
		for _, peer := range tt.unreachable {
			n.peers[peer].Disconnected()
		}
		n.ownHealth().Unreachable = tt.unreachable
		n.condition.cutEpoch++
		if n.condition.settledAt = c.now + 1; n.cutOffSuccessor(replica) != 0 {
			t.Errorf("%s: chose a successor before the other nodes have noticed the cut", tt.name)
		}
		n.condition.settledAt = c.now
		got := n.cutOffSuccessor(replica)
		if got != diskID(tt.want) {
			t.Errorf("%s: chose the disk %d, want %d", tt.name, got, diskID(tt.want))
		}
		if got != 0 {
			if n.giveWay(replica, got); n.cutOffSuccessor(replica) != 0 {
				t.Errorf("%s: gives way twice for the same cut", tt.name)
			}
		}
	}
}

func TestCutOffLeaderGivesWayOnlyToAnEligibleFollower(t *testing.T) {
	twoZones, raft := core.InSync(4, 2, core.FlushEach), core.Majority(4)
	twoZones.MinZones, raft.MinZones = 2, 2
	for _, tt := range []struct {
		name   string
		policy core.Policy
		change func(*testNode, *core.Stream)
		want   core.NodeID
	}{
		{"the other zone is cut off", twoZones, func(*testNode, *core.Stream) {}, 3},
		{"Raft elects", raft, func(*testNode, *core.Stream) {}, 0},
		{"the mode is changing", twoZones, func(_ *testNode, s *core.Stream) { s.Changing = true }, 0},
		{"node 3 is out of sync", twoZones, func(_ *testNode, s *core.Stream) { s.Members[2].InSync = false }, 4},
		{"node 3 is fenced", twoZones, func(n *testNode, _ *core.Stream) { n.info(3).Alive = false }, 4},
		{"node 3 is draining", twoZones, func(n *testNode, _ *core.Stream) { n.info(3).Draining = true }, 4},
	} {
		n, replica := newTestCluster(t, 4, "a", "a", "b", "b").nodes[0], stubReplica(tt.policy, 1, 2, 3, 4)
		n.peers[3].Disconnected()
		n.peers[4].Disconnected()
		n.ownHealth().Unreachable = []core.NodeID{3, 4}
		n.condition.cutEpoch++
		tt.change(n, replica.def)
		if got := n.cutOffSuccessor(replica); got != diskID(tt.want) {
			t.Errorf("%s: chose the disk %d, want %d", tt.name, got, diskID(tt.want))
		}
	}
}

func TestLeaderWithFailingLinksKeepsAFollowerIfThatCanHelp(t *testing.T) {
	c := newTestCluster(t, 5)
	n, mirror := c.nodes[0], core.Mirror(2, core.FlushEach)
	n.condition.cutEpoch++
	if got := n.inSyncMinimum(stubReplica(mirror, 1, 4)); got != 1 {
		t.Errorf("with working links, the minimum is %d", got)
	}
	c.drop = func(from core.NodeID, s Send) bool { return from == 1 && s.To > 3 || from > 3 && s.To == 1 }
	c.run(2 * core.Second)
	for _, tt := range []struct {
		name   string
		change func(*copyOf)
		want   int
	}{
		{"mirror", func(*copyOf) {}, 2},
		{"Raft", func(c *copyOf) { c.raft, c.def.Policy = true, core.Majority(2) }, 0},
		{"the mode is changing", func(c *copyOf) { c.def.Changing = true }, 1},
		{"no automatic failover", func(c *copyOf) { c.def.Policy.Election = core.ElectNone }, 1},
		{"asynchronous", func(c *copyOf) { c.def.Policy.Commit = core.CommitLeader }, 1},
		{"only the leader has an acknowledged entry", func(c *copyOf) { c.ackedEarly = c.done + 1 }, 1},
		{"it is giving way", func(c *copyOf) { c.gaveWayIn, c.yielding = n.condition.cutEpoch, &yielding{} }, 2},
		{"giving way has not helped", func(c *copyOf) { c.gaveWayIn = n.condition.cutEpoch }, 1},
	} {
		replica := stubReplica(mirror, 1, 4)
		if tt.change(replica); n.inSyncMinimum(replica) != tt.want {
			t.Errorf("%s: the minimum is %d, want %d", tt.name, n.inSyncMinimum(replica), tt.want)
		}
	}
	n.report(2, core.Health{Demoted: true, Disk: core.DiskStalled})
	if n.dispensable(stubReplica(mirror, 1, 4), 4) || !n.dispensable(stubReplica(mirror, 1, 2), 2) {
		t.Error("the leader must keep an unreachable follower, but not a stalled one")
	}
}
