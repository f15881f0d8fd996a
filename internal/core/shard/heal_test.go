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
