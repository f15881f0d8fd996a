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
	for _, tt := range []struct {
		kind    core.ReplicateType
		missing core.Index
		want    bool
	}{{core.RepPreVote, 0, false}, {core.RepPreVote, 1, true}, {core.RepVoteAnswer, 1, false}} {
		c := newTestCluster(t, 3)
		n, id := c.nodes[2], c.define("log", core.Majority(3), 1, 2, 3)
		c.step(n, exited(1, 2)...)
		replica := n.copies[id]
		log := replica.rep.Tail()
		turn := c.step(n, Event{Kind: Message, Peer: runOf(2), Msg: &core.Replicate{Stream: id, Gen: replica.gen, Type: tt.kind,
			From: diskID(2), To: diskID(3), Epoch: log.LastEpoch() + 1, Index: log.Last() - tt.missing, LogEpoch: log.LastEpoch()}})
		got := slices.ContainsFunc(turn.Sends, func(s Send) bool {
			m, ok := s.Msg.(*core.Replicate)
			return ok && m.Stream == id && m.Type == core.RepPreVote
		})
		if got != tt.want {
			t.Errorf("%+v: campaigned = %v", tt, got)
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

func TestOpenedGroupsCampaignAfterTheirDelayWithTheMetadataFirst(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[0], c.define("log", core.Majority(3), 1, 2, 3)
	c.run(core.Second)
	var campaigns []core.StreamID
	for _, replica := range []*copyOf{n.agreed, n.copies[id]} {
		group := spyOn(replica, c.now)
		group.status.Leader, group.onCampaign = 0, func() { campaigns = append(campaigns, replica.id) }
		n.seek(replica, openWait)
	}
	n.now.Mono += openWait - 1
	n.leaderLost(diskID(3)) // it led neither group
	if n.runElections(); len(campaigns) > 0 {
		t.Fatalf("campaigned early in the streams %v", campaigns)
	}
	n.now.Mono++
	if n.runElections(); !slices.Equal(campaigns, []core.StreamID{core.CatalogStream, id}) {
		t.Errorf("campaigned in the streams %v, want the metadata and then %d", campaigns, id)
	}
}

func TestUnregisteredNodeDoesNotVoteWithAnEmptyReplica(t *testing.T) {
	n := newTestCluster(t, 1).nodes[0]
	n.member = false
	for kind, want := range map[core.ReplicateType]bool{core.RepVote: true, core.RepPreVote: true, core.RepAppend: false} {
		m := &core.Replicate{Type: kind}
		if empty, written := n.abstains(&copyOf{unwritten: true}, m), n.abstains(&copyOf{}, m); empty != want || written {
			t.Errorf("message type %v: ignored = %v by an empty replica and %v by another, want %v and false", kind, empty, written, want)
		}
	}
}
