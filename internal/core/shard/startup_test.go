package shard

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/replica"
)

// withPostponedGroup returns node 2 of a cluster, and its replica of a group whose search for a leader was postponed.
// The node's other searches never end.
func withPostponedGroup(t *testing.T) (*testCluster, *testNode, *copyOf) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[1], c.define("log", core.Majority(3), 1, 2, 3)
	c.run(2 * core.Second)
	for range searchesMax {
		n.elections.Add(&copyOf{raft: true, rep: leaderless{}}, c.now+core.Minute, false)
	}
	dormant := n.copies[id]
	dormant.rep.Forget(c.now, diskID(1))
	n.seekAfterOpening(dormant)
	n.mark(dormant)
	return c, n, dormant
}

// leaderless is a replica that never finds a leader.
type leaderless struct{ replica.Copy }

func (leaderless) Status() replica.Status { return replica.Status{} }
func (leaderless) Campaign(core.Time)     {}

func TestDormantGroupDoesNotCampaignUntilItsTurn(t *testing.T) {
	c, n, dormant := withPostponedGroup(t)
	ahead := make([]*copyOf, 30*startsMin) // three seconds of starts
	for i := range ahead {
		ahead[i] = &copyOf{raft: true, rep: leaderless{}, def: dormant.def, dirty: true}
	}
	campaigns := 0
	c.drop = func(from core.NodeID, s Send) bool {
		if m, ok := s.Msg.(*core.Replicate); ok && m.Stream == dormant.id && m.Type == core.RepPreVote {
			campaigns++
		}
		return false
	}
	n.postponed = append(ahead, n.postponed...)
	c.run(2500 * core.Millisecond) // longer than Raft's election timeout
	if campaigns > 0 {
		t.Fatalf("a dormant group sent %d requests for votes", campaigns)
	}
	c.run(3 * core.Second)
	if leader := dormant.rep.Status().Leader; campaigns == 0 || leader == 0 {
		t.Errorf("after its turn, the group has sent %d requests for votes and knows the leader %d", campaigns, leader)
	}
}

func TestDormantGroupWakesUpForItsLeader(t *testing.T) {
	c, n, dormant := withPostponedGroup(t)
	n.member = false // so that no postponed search starts
	c.write(c.nodes[0], dormant.id)
	if want := c.nodes[0].copies[dormant.id].rep.Status().Last; dormant.dormant || dormant.rep.Status().Last != want {
		t.Errorf("dormant = %v, last index %d; want false and %d", dormant.dormant, dormant.rep.Status().Last, want)
	}
}
