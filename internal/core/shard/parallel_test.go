package shard

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
	"trine/internal/core/shard/shardtest"
)

// streamOfEachShard creates streams until both data shards of node 1 have one.
func (c *testCluster) streamOfEachShard() (ids [3]core.StreamID) {
	for n := c.nodes[0]; ids[1] == 0 || ids[2] == 0; {
		id := c.define(fmt.Sprint(len(n.list)), core.Single(core.FlushEach), 1)
		ids[n.Router().Of(id)] = id
	}
	return ids
}

func TestRequestForSeveralShardsReachesAllOfThem(t *testing.T) {
	c := newConfiguredCluster(t, 1, func(cfg *Config) { cfg.Shards = 2 })
	n, ids := c.nodes[0], c.streamOfEachShard()
	appends := []core.Append{{Stream: ids[1], Records: make([]core.Record, 1)}, {Stream: ids[2], Records: make([]core.Record, 1)}}
	c.perform(n, c.stepShard(n, Control, Event{Kind: Asked, Ask: &request.Append{Appends: appends}}))
	c.check("the control step has ended", []bool{n.loop.Out == nil, n.Data(1).loop.Exclusive}, "[true false]")
	c.settle()
	c.check("read", c.call(n, &request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: ids[1], BytesMax: 1000}, {Stream: ids[2], BytesMax: 1000}}}}), 2)
	before := n.Data(1).Held()
	n.Data(1).loader.IndexBytes = 1000
	c.check("memory of an index", n.Data(1).Held()-before, 1000)
}

func TestDataShardHandsOverWhenItLastHeardEachPeer(t *testing.T) {
	c := newConfiguredCluster(t, 3, func(cfg *Config) { cfg.Shards = 2 })
	n := c.nodes[0]
	c.stepShard(n, Control)
	for _, from := range []core.NodeID{2, 3, 2} {
		c.now++
		c.stepShard(n, 1, Event{Kind: Message, Peer: runOf(from), Msg: &core.Response{}})
	}
	heard := []heardFrom{{n.peers.Get(2), c.now}, {n.peers.Get(3), c.now - 1}}
	c.check("each peer once", slices.Equal(n.Data(1).handoff.heard, heard), true)
	c.stepShard(n, Control)
	c.check("left after a control step", len(n.Data(1).handoff.heard), 0)
}

func TestFirstStepMonitorsAllPeersWithTheDefaultOptions(t *testing.T) {
	s, err := New(Config{Self: runOf(1), Peers: []core.NodeID{4}, Voters: []core.Member{{Node: 1, Disk: 10, InSync: true}, {Node: 2, Disk: 20, InSync: true}}, Shards: 1})
	if err != nil {
		t.Fatal(err)
	}
	shardtest.Equal(t, "a data shard is in a control step", s.Data(1).loop.Exclusive, false)
	s.Step(core.Now{Mono: core.Second}, nil, &Turn{})
	shardtest.Equal(t, "peers", []bool{s.peers.Get(1) != nil, s.peers.Get(2) != nil, s.peers.Get(4) != nil}, "[false true true]")
	shardtest.Equal(t, "options", []any{s.opt.EvenAfter, s.opt.RaiseAfter, s.loop.FullBudget()}, []any{10 * core.Second, 24 * core.Hour, 512})
	shardtest.Equal(t, "time since the last fetch", s.rebuild.Usage(core.Second, 0).Idle, 0)
}

func TestTailsOfAllShardsShareOneLimit(t *testing.T) {
	c := newConfiguredCluster(t, 1, func(cfg *Config) { cfg.Shards, cfg.Options.TailsBytes = 2, 100_000 })
	n, byShard := c.nodes[0], c.streamOfEachShard()
	for i, want := range []bool{false, true} {
		id := byShard[i+1]
		c.write(n, id, make([]byte, 60_000)...)
		c.check("checkpoint", n.copies[id].storage.Checkpointed() > 0, want)
		c.run(core.Second / 10)
	}
}
