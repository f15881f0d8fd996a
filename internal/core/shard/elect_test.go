package shard

import (
	"slices"
	"strconv"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

func TestMetadataElectionPrecedesTheOthers(t *testing.T) {
	c := newTestCluster(t, 3)
	first, second := c.define("first", core.Majority(3), 1, 2, 3), c.define("second", core.Majority(3), 1, 2, 3)
	if !c.nodes[0].agreed.Leads {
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
		log := replica.Log.Tail()
		turn := c.step(n, Event{Kind: Message, Peer: runOf(2), Msg: &core.Replicate{Stream: id, Gen: replica.Gen, Type: tt.kind,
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

func TestStreamWithAWaitingPublisherCampaignsBeforeIdleOnes(t *testing.T) {
	c := newTestCluster(t, 3)
	for i := range 1000 {
		def := core.Definition{Name: strconv.Itoa(i), Policy: core.Majority(3), At: []core.NodeID{1, 2, 3}}
		c.nodes[0].inbox = append(c.nodes[0].inbox, Event{Kind: Asked, Ask: &request.Define{Args: &def, Done: func(*core.Stream, error) {}}})
	}
	c.run(core.Second)
	n, used := c.nodes[2], c.define("used", core.Majority(3), 1, 2, 3)
	c.step(n, exited(1, 2)...)
	c.step(n, Event{Kind: Asked, Ask: &request.Append{Appends: []core.Append{{Stream: used, Records: make([]core.Record, 1)}}}})
	for range 30 { // node 3 would leave the last stream to node 2 for 450 ms
		c.now += 10 * core.Millisecond
		for _, m := range sentBy[*core.Replicate](c.step(n)) {
			if m.Type == core.RepPreVote && m.Stream == used {
				return
			}
		}
	}
	t.Error("the stream with a waiting publisher did not campaign within 300 ms")
}
