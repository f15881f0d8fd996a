package shard

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/replica"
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
	n.inbox = append(n.inbox, Event{Kind: Asked, Ask: &Ask{Put: []core.Change{{Key: "changes the metadata", Value: []byte{1}}},
		PutDone: func(core.Revision, error) {}}})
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
	n.out = &Turn{}
	if n.sendReplicate(replica, &core.Replicate{Stream: id, Type: core.RepHeartbeat, To: diskID(3)}); len(n.out.Sends) != 1 {
		t.Error("a heartbeat waits behind the backlog")
	}
	c.step(n)
	if !immediate(replica, 3, 1) || len(replica.pacedTo) > 0 {
		t.Errorf("after the queue has drained, appends are still paced for %v", replica.pacedTo)
	}
}

func TestCatchUpReadsFromDiskWhatHasLeftTheTail(t *testing.T) {
	for _, tt := range []struct {
		name    string
		result  Event
		trimmed bool // a later entry moves to the disk during the read
		kind    core.Kind
		entries int
		loads   int
	}{
		{"found", Event{Kind: Loaded, Found: make([]core.Entry, 2)}, false, core.OK, 2, 0},
		{"deleted", Event{Kind: Loaded}, false, core.OK, 0, 0},
		{"moved meanwhile", Event{Kind: Loaded}, true, core.OK, 0, 1},
		{"too large", Event{Kind: Failed, Err: core.Fail("read", core.TooLarge, "large entry")}, false, core.TooLarge, 0, 0},
		{"corrupt", Event{Kind: Failed, Err: errCorrupt}, false, core.Unavailable, 0, 0},
	} {
		c := newTestCluster(t, 2)
		n, id := c.nodes[0], c.define("log", core.Single(core.FlushEach), 1)
		source := n.copies[id]
		n.dropTail(source)
		n.message(runOf(2), &core.Fill{Stream: id, ID: 1, From: source.done, BytesMax: 1 << 20})
		if len(n.out.Loads) != 1 {
			t.Fatalf("%s: %d reads from disk, want 1", tt.name, len(n.out.Loads))
		}
		tt.result.ID = n.out.Loads[0].ID
		if c.write(n, id); tt.trimmed {
			n.dropTail(source)
		}
		turn := c.step(n, tt.result)
		got := sentBy[*core.Filled](turn)
		if len(turn.Loads) != tt.loads || len(got) != 1-tt.loads || source.hurt != (tt.result.Err == errCorrupt) {
			t.Errorf("%s: %d more reads and %d responses, corrupt = %v", tt.name, len(turn.Loads), len(got), source.hurt)
		} else if len(got) > 0 && (got[0].Kind != tt.kind || len(got[0].Entries) != tt.entries) {
			t.Errorf("%s: got %+v, want %v with %d entries", tt.name, got[0], tt.kind, tt.entries)
		}
	}
}

func TestPacedAppendIsDividedUnlessItRestoresLostEntries(t *testing.T) {
	for _, tt := range []struct {
		name      string
		lag       core.Time
		repairing core.DiskID
		connected bool
		queued    bool
		appends   int
	}{
		{"short lag", pacedLag - 1, 0, true, false, 1},
		{"long lag", pacedLag, 0, true, true, 2},
		{"lost entries", pacedLag, diskID(2), true, true, 1},
		{"disconnected", pacedLag, 0, false, false, 0},
	} {
		c := newTestCluster(t, 2)
		n, id := c.nodes[0], c.define("log", core.Majority(2), 1, 2)
		leader := n.copies[id]
		group := spyOn(leader, c.now)
		group.status.Repairing, group.progress = tt.repairing, []replica.Progress{{Disk: diskID(2), InSync: true, Lag: tt.lag}}
		n.peers[2].up = tt.connected
		data := make([]byte, 16<<10)
		n.sendReplicate(leader, &core.Replicate{Stream: id, Type: core.RepAppend, To: diskID(2), Commit: 2,
			Entries: []core.Entry{{Index: 1, Data: data}, {Index: 2, Data: data}}})
		queued := n.sender.Queued(2, id)
		if n.pollCatchUp(); queued != tt.queued || len(sentBy[*core.Replicate](n.out)) != tt.appends {
			t.Errorf("%+v: queued = %v, and sent %d appends", tt, queued, len(sentBy[*core.Replicate](n.out)))
		}
	}
}
