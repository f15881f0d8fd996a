package shard

import (
	"slices"
	"testing"

	"trine/internal/core"
)

func TestMetadataElectionPrecedesTheOthers(t *testing.T) {
	c := newTestCluster(t, 3)
	first, second := c.define("first", core.Majority(3), 1, 2, 3), c.define("second", core.Majority(3), 1, 2, 3)
	if !c.nodes[0].agreed.leads {
		t.Fatal("node 1 does not lead the metadata")
	}
	n := c.nodes[1]
	c.step(n, exited(1, 3)...)
	// The retries show the order of the queue, because the first campaigns share a step with other work.
	var campaigns []core.StreamID
	for range 50 {
		c.now += core.Millisecond
		for _, s := range c.step(n).Sends {
			if m, ok := s.Msg.(*core.Replicate); ok && m.Type == core.RepPreVote {
				campaigns = append(campaigns, m.Stream)
			}
		}
	}
	if want := []core.StreamID{core.CatalogStream, first, second}; !slices.Equal(campaigns, want) {
		t.Errorf("campaigned in the streams %v, want %v", campaigns, want)
	}
}

func TestOnlyLeaderMessagesOfAFailedNodeAreIgnored(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[1], c.define("log", core.Majority(3), 1, 2, 3)
	ignored := func(replica *copyOf, kind core.ReplicateType) bool {
		return n.obstructsElection(n.peers[1], replica, &core.Replicate{Type: kind, From: diskID(1)})
	}
	if ignored(n.copies[id], core.RepAppend) {
		t.Error("a healthy leader is ignored")
	}
	c.step(n, exited(1, 3)...)
	for kind, want := range map[core.ReplicateType]bool{core.RepAppend: true, core.RepHeartbeat: true, core.RepQuiet: true,
		core.RepPreVote: false, core.RepVoteAnswer: false} {
		if got := ignored(n.copies[id], kind); got != want {
			t.Errorf("message type %v: ignored = %v, want %v", kind, got, want)
		}
	}
	if ignored(n.agreed, core.RepAppend) {
		t.Error("the metadata is ignored, although it is needed to fence the node")
	}
}

func TestVoterCampaignsAtOnceIfTheCandidateLacksEntries(t *testing.T) {
	for missing, want := range map[core.Index]bool{0: false, 1: true} {
		c := newTestCluster(t, 3)
		n, id := c.nodes[2], c.define("log", core.Majority(3), 1, 2, 3)
		c.step(n, exited(1, 2)...)
		replica := n.copies[id]
		log := replica.rep.Tail()
		turn := c.step(n, Event{Kind: Message, Peer: runOf(2), Msg: &core.Replicate{Stream: id, Gen: replica.gen, Type: core.RepPreVote,
			From: diskID(2), To: diskID(3), Epoch: log.LastEpoch() + 1, Index: log.Last() - missing, LogEpoch: log.LastEpoch()}})
		got := slices.ContainsFunc(turn.Sends, func(s Send) bool {
			m, ok := s.Msg.(*core.Replicate)
			return ok && m.Stream == id && m.Type == core.RepPreVote
		})
		if got != want {
			t.Errorf("the candidate lacks %d entries: campaigned = %v, want %v", missing, got, want)
		}
	}
}

func TestWitnessNeverSeeksALeader(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[2]
	c.step(n, exited(1, 2)...)
	host := electionHost{n.Shard}
	if !host.Leaderless(n.agreed) {
		t.Fatal("a voter does not seek a successor of the failed leader")
	}
	if n.cfg.Witness = true; host.Leaderless(n.agreed) {
		t.Error("a witness seeks a leader")
	}
}
