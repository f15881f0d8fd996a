package shard

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catchup"
)

var errCorrupt = core.Fail("read", core.Unavailable, "checksum mismatch")

// The first failure is always retried, because a sole replica then skips the damage. Later ones need a repair.
func TestReadOfCorruptDataIsRetriedOnlyIfThatCanHelp(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	for id, again := range map[core.StreamID]bool{
		c.define("one", core.Single(core.FlushEach), 1):       false,
		c.define("two", core.Mirror(2, core.FlushEach), 1, 2): true,
	} {
		replica := n.copies[id]
		if n.harmed(replica, core.Fail("read", core.NotExist, "deleted")) || replica.hurt {
			t.Errorf("%s: another error counts as corruption", replica.def.Name)
		}
		if n.past(replica) {
			t.Errorf("%s: reads of an intact replica skip damage", replica.def.Name)
		}
		if first, second := n.harmed(replica, errCorrupt), n.harmed(replica, errCorrupt); !first || second != again {
			t.Errorf("%s: retries = %v and %v, want true and %v", replica.def.Name, first, second, again)
		}
		if n.past(replica) == again {
			t.Errorf("%s: reads skip the damage = %v, want %v", replica.def.Name, again, !again)
		}
	}
}

func TestRepairNeedsACorruptReplicaOnARegisteredNode(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[1]
	replica := n.copies[c.define("log", core.Majority(3), 1, 2, 3)]
	c.run(core.Second / 2)
	if n.mayHeal(replica) {
		t.Error("may repair an intact replica")
	}
	if replica.hurt = true; !n.mayHeal(replica) {
		t.Error("may not repair a corrupt replica")
	}
	if n.member = false; n.mayHeal(replica) {
		t.Error("may repair a replica while the node's metadata can be out of date")
	}
}

func TestRepairWaitsUntilNothingElseChangesTheReplica(t *testing.T) {
	for name, busy := range map[string]func(*copyOf){
		"catch-up":            func(c *copyOf) { c.filling = &catchUp{} },
		"checkpoint":          func(c *copyOf) { c.making = true },
		"leadership transfer": func(c *copyOf) { c.yielding = &yielding{} },
		"sealed log":          func(c *copyOf) { c.sealed = true },
		"change of mode":      func(c *copyOf) { c.def.Changing = true },
	} {
		c := newTestCluster(t, 3)
		n := c.nodes[0]
		replica := n.copies[c.define("log", core.Mirror(2, core.FlushEach), 1, 2)]
		if replica.hurt = true; !n.mayHeal(replica) {
			t.Fatal("may not repair an idle leader")
		}
		if busy(replica); n.mayHeal(replica) {
			t.Errorf("may repair during a %s", name)
		}
	}
}

func TestRepairTriesTheLeaderFirstAndThenTheOtherRunningReplicas(t *testing.T) {
	c := newTestCluster(t, 5)
	n, id := c.nodes[0], c.define("log", core.Mirror(4, core.FlushEach), 4, 3, 2, 1)
	n.peers[3].Disconnected()
	for i, want := range []core.NodeID{4, 2, 4} {
		if got := n.healer(n.copies[id]); got != n.peers[want] {
			t.Errorf("attempt %d: chose %+v, want node %d", i+1, got, want)
		}
		n.repairFailed(n.copies[id])
	}
}

func TestRepairRestoresTheLogFromAPeerAndFromTheTail(t *testing.T) {
	large := make([]byte, healWriteMax*2/3)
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
		delete(n.disk, id)
		n.harmed(n.copies[id], errCorrupt)
		for i := 0; n.copies[id].hurt && i < 100; i++ {
			c.run(core.Second / 10)
		}
		if got, want := n.indexes(id), c.nodes[0].indexes(id); n.copies[id].hurt || !slices.Equal(got, want) || !slices.Equal(sources, tt.sources) {
			t.Errorf("%s: corrupt = %v with %v from the nodes %v, want %v from %v", tt.name, n.copies[id].hurt, got, sources, want, tt.sources)
		}
	}
}

func TestMetadataIsRepairedWithACheckpointAlone(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	n.dropTail(n.agreed)
	c.define("adds entries to the tail", core.Single(core.FlushEach), 1)
	n.agreed.hurt = true
	n.tendHeal(n.agreed)
	n.finishHeal(n.agreed)
	if w := n.out.Writes; len(w) != 1 || w[0].Install == nil || w[0].Install.Index != n.agreed.done {
		t.Errorf("got the writes %+v, want only a checkpoint at %d", w, n.agreed.done)
	}
}

// corruptLeader returns the corrupt leader of a mirror, whose tail has all entries.
func corruptLeader(t *testing.T) (*testNode, *copyOf) {
	c := newTestCluster(t, 2)
	n, id := c.nodes[0], c.define("log", core.Mirror(2, core.FlushEach), 1, 2)
	n.copies[id].hurt = true
	return n, n.copies[id]
}

func TestLeaderIsRepairedOnlyAfterItHasAppliedItsPredecessorsEntries(t *testing.T) {
	n, leader := corruptLeader(t)
	group := spyOn(leader, n.now.Mono)
	for _, tt := range []struct {
		committed bool
		unapplied core.Index
		want      bool
	}{{true, 0, true}, {true, 1, false}, {false, 0, false}} {
		if group.status.Caught, leader.leadFrom = tt.committed, leader.done+tt.unapplied; n.mayHeal(leader) != tt.want {
			t.Errorf("%+v: got %v", tt, !tt.want)
		}
	}
}

func TestMirrorIsRepairedOnlyWhileItIsOutOfSync(t *testing.T) {
	f := newCheckpointTest(t, core.Mirror(2, core.FlushEach))
	for _, inSync := range []bool{true, false} {
		if f.replica.hurt, f.replica.def.Members[1].InSync = true, inSync; f.mayHeal(f.replica) == inSync {
			t.Errorf("in sync = %v: may repair = %v", inSync, inSync)
		}
	}
}

func TestRepairWritesNothingWhileTheReplicaIsBusy(t *testing.T) {
	for name, busy := range map[string]func(*copyOf){
		"transfers its leadership": func(c *copyOf) { c.yielding = &yielding{} },
		"has entries to apply":     func(c *copyOf) { spyOn(c, 0).status.Committed++ },
	} {
		n, leader := corruptLeader(t)
		n.tendHeal(leader)
		busy(leader)
		if n.finishHeal(leader); len(n.out.Writes) > 0 {
			t.Errorf("wrote %+v while the replica %s", n.out.Writes, name)
		}
	}
}

func TestRepairInstallsItsCheckpointAfterAllOtherWrites(t *testing.T) {
	n, leader := corruptLeader(t)
	n.tendHeal(leader)
	n.finishHeal(leader)
	entries := n.out.Writes
	if len(entries) != 1 || !entries[0].Fill {
		t.Fatalf("got the writes %+v, want only the entries", entries)
	}
	n.out, leader.refused = &Turn{}, []writeRef{{}}
	n.flushed(entries[0].ID, nil)
	if n.finishHeal(leader); len(n.out.Writes) > 0 {
		t.Error("the checkpoint overtook a write that waits for disk space")
	}
	if n.repairFailed(leader); leader.making {
		t.Error("a failed repair still prevents checkpoints")
	}
}

func TestRepairFetchesEntriesThatLeaveTheTailInTheMeantime(t *testing.T) {
	for missing := range core.Index(2) {
		n, leader := corruptLeader(t)
		transfer := catchup.NewTransfer(n.now.Mono, leader.id)
		transfer.Next = leader.done + 1 - missing
		leader.healing = &healing{transfer: transfer, from: 2}
		n.fetchBelowTail(leader)
		n.dropTail(leader)
		if n.finishHeal(leader); transfer.Running() != (missing > 0) || (len(n.out.Writes) > 0) == (missing > 0) {
			t.Errorf("%d entries are missing: fetches = %v after the writes %+v", missing, transfer.Running(), n.out.Writes)
		}
		if n.dropHeal(leader); transfer.Running() {
			t.Error("the transfer outlasts its repair")
		}
	}
	n, leader := corruptLeader(t)
	n.tendHeal(leader)
	n.dropTail(leader)
	n.finishHeal(leader)
	if n.tendHeal(leader); leader.healing == nil || leader.healing.from != 2 {
		t.Errorf("a repair from the tail continues as %+v, want a new one from node 2", leader.healing)
	}
}
