package shard

import (
	"testing"

	"trine/internal/core"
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
		if first, second := n.harmed(replica, errCorrupt), n.harmed(replica, errCorrupt); !first || second != again {
			t.Errorf("%s: retries = %v and %v, want true and %v", replica.def.Name, first, second, again)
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
