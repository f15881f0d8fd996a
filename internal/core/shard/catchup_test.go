package shard

import (
	"slices"
	"testing"

	"trine/internal/core"
)

func TestLaggingFollowerFetchesOnlyTheEntriesThatItLacks(t *testing.T) {
	for _, policy := range []core.Policy{core.Majority(3), core.Mirror(3, core.FlushEach)} {
		c := newTestCluster(t, 3)
		leader, follower, id := c.nodes[0], c.nodes[2], c.define("log", policy, 1, 2, 3)
		c.run(core.Second / 2)
		next := follower.copies[id].Applied + 1
		c.drop = func(_ core.NodeID, s Send) bool {
			m, ok := s.Msg.(*core.Replicate)
			return ok && m.Stream == id && s.To == 3
		}
		c.write(leader, id)
		c.write(leader, id)
		for i := 0; leader.copies[id].Applied <= next && i < 20; i++ { // a mirror commits once the follower is out of sync
			c.run(core.Second)
		}
		leader.dropTail(leader.copies[id])
		var requests []core.Index
		c.drop = func(_ core.NodeID, s Send) bool {
			if m, ok := s.Msg.(*core.Fill); ok {
				requests = append(requests, m.From)
			}
			return false
		}
		leader.copies[id].Log.Reconnected(c.now, diskID(3))
		c.write(leader, id)
		c.run(core.Second)
		if got, want := follower.indexes(id), leader.indexes(id); !slices.Equal(got, want) || !slices.Equal(requests, []core.Index{next}) {
			t.Errorf("%s: stored %v after requests from %v, want %v after one from %d", policy.Mode(), got, requests, want, next)
		}
	}
}

func TestNodeIsBusyForALimitedTimeAfterAClientsWrite(t *testing.T) {
	c := newTestCluster(t, 1)
	n := c.nodes[0]
	c.define("log", core.Single(core.FlushEach), 1)
	for after, want := range map[core.Time]bool{core.Second - 1: true, core.Second: false} {
		if n.loop.Now.Mono = n.writer.ClientAt + after; (rebuildHost{n.Shard}).ClientsWrote(core.Second) != want {
			t.Errorf("after %v: busy = %v, want %v", after, !want, want)
		}
	}
}

var errCorrupt = core.Fail("read", core.Unavailable, "checksum mismatch")

func TestRepairRestoresTheLogFromAPeerAndFromTheTail(t *testing.T) {
	large := make([]byte, 700<<10)
	for _, tt := range []struct {
		name    string
		onDisk  bool     // the first entries have left the tail
		later   [][]byte // these are in the tail
		silent  core.NodeID
		sources []core.NodeID
	}{
		{"all in the tail", false, [][]byte{large, large}, 0, nil},
		{"all on disk", true, nil, 0, []core.NodeID{1}},
		{"both", true, [][]byte{nil}, 0, []core.NodeID{1}},
		{"the leader is silent", true, nil, 1, []core.NodeID{1, 2}},
	} {
		c := newTestCluster(t, 3)
		n, id := c.nodes[2], c.define("log", core.Mirror(3, core.FlushEach), 1, 2, 3)
		if c.run(core.Second / 2); tt.onDisk {
			n.dropTail(n.copies[id])
		}
		for _, value := range tt.later {
			c.write(c.nodes[0], id, value...)
		}
		var sources []core.NodeID
		c.drop = func(_ core.NodeID, s Send) bool {
			_, request := s.Msg.(*core.Fill)
			if request {
				sources = append(sources, s.To)
			}
			return request && s.To == tt.silent
		}
		delete(n.stored, id)
		n.rebuild.ReadFailed(&n.copies[id].Replica, errCorrupt)
		for i := 0; n.copies[id].Corrupt && i < 100; i++ {
			c.run(core.Second / 10)
		}
		if got, want := n.indexes(id), c.nodes[0].indexes(id); n.copies[id].Corrupt || !slices.Equal(got, want) || !slices.Equal(sources, tt.sources) {
			t.Errorf("%s: corrupt = %v with %v from the nodes %v, want %v from %v", tt.name, n.copies[id].Corrupt, got, sources, want, tt.sources)
		}
	}
}
