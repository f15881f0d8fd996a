package shard

import (
	"slices"
	"testing"

	"trine/internal/core"
)

func TestCatchUpReadReturnsOnlyAppliedEntries(t *testing.T) {
	log := []core.Entry{{Index: 3}, {Index: 5}, {Index: 6}} // compaction has removed entry 4
	for _, tt := range []struct {
		applied, next core.Index
		entries       int
		done          bool
	}{{2, 3, 0, true}, {5, 6, 2, true}, {6, 7, 3, true}, {7, 7, 3, false}} {
		if got := committedResult(log, tt.applied); len(got.Entries) != tt.entries || got.Next != tt.next || got.Done != tt.done {
			t.Errorf("got %+v, want %+v", got, tt)
		}
	}
}

func TestCorruptReplicaIsASourceOnlyAsALastResort(t *testing.T) {
	for _, tt := range []struct {
		name       string
		source     core.NodeID
		corruptFor core.Time // negative: intact
		catchingUp bool
		want       core.Kind
	}{
		{"leader", 1, -1, false, core.OK},
		{"follower", 2, -1, false, core.OK},
		{"follower that is catching up", 2, -1, true, core.NotLeader},
		{"corrupt follower", 2, healServe, false, core.Unavailable},
		{"corrupt leader", 1, healServe - 1, false, core.Unavailable},
		{"leader that was not repaired in time", 1, healServe, false, core.OK},
	} {
		c := newTestCluster(t, 3)
		id := c.define("log", core.Mirror(3, core.FlushEach), 1, 2, 3)
		c.run(core.Second / 2)
		n := c.nodes[tt.source-1]
		replica := n.copies[id]
		replica.hurt, replica.hurtAt = tt.corruptFor >= 0, c.now-tt.corruptFor
		if tt.catchingUp {
			replica.filling = &catchUp{}
		}
		n.message(runOf(3), &core.Fill{Stream: id, ID: 1, From: 1, BytesMax: 1 << 20})
		if len(n.out.Sends) != 1 {
			t.Fatalf("%s: sent %+v, want one response", tt.name, n.out.Sends)
		}
		if got := n.out.Sends[0].Msg.(*core.Filled); got.Kind != tt.want || (len(got.Entries) > 0) != (tt.want == core.OK) {
			t.Errorf("%s: got %+v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestOnlyTheBacklogOfALaggingFollowerIsPaced(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[0], c.define("log", core.Majority(3), 1, 2, 3)
	c.drop = func(_ core.NodeID, s Send) bool {
		m, ok := s.Msg.(*core.Replicate)
		return ok && m.Type == core.RepAppend && s.To == 3
	}
	c.define("changes the metadata", core.Single(core.FlushEach), 1)
	for range 40 {
		c.write(n, id)
	}
	// immediate reports whether an append of entry 2 bypasses the queue.
	immediate := func(replica *copyOf, to core.NodeID, committed core.Index) bool {
		n.out = &Turn{}
		m := &core.Replicate{Stream: replica.id, Type: core.RepAppend, To: diskID(to), Commit: committed, Entries: []core.Entry{{Index: 2}}}
		n.sendReplicate(replica, m)
		return slices.ContainsFunc(n.out.Sends, func(s Send) bool { return s.Msg == m })
	}
	replica := n.copies[id]
	if !immediate(replica, 2, 2) || !immediate(replica, 3, 1) || !immediate(n.agreed, 3, 2) {
		t.Error("paced an append for a current follower, of an uncommitted entry, or of the metadata")
	}
	if n.version = pacedAppendsVersion - 1; !immediate(replica, 3, 2) {
		t.Error("paced an append although the follower may not acknowledge it")
	}
	if n.version = pacedAppendsVersion; immediate(replica, 3, 2) || immediate(replica, 3, 1) {
		t.Error("the backlog, or the append that follows it, bypassed the queue")
	}
	c.step(n)
	if !immediate(replica, 3, 1) || len(replica.pacedTo) > 0 {
		t.Errorf("after the queue has drained, appends are still paced for %v", replica.pacedTo)
	}
}
