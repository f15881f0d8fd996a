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
