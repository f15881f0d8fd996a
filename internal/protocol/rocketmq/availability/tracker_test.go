package availability_test

import (
	"testing"

	"trine/internal/core"
	. "trine/tests/support/rocketmqtest"
)

// TestASendThatWouldWaitForAnAbsentSlaveIsRefusedAtOnce: its master hears of no
// majority, and so cannot leave the slave out; the client turns to another group.
func TestASendThatWouldWaitForAnAbsentSlaveIsRefusedAtOnce(t *testing.T) {
	s := Serve(t, Options{})
	stream := func(p core.Policy, members ...core.Member) *core.Stream {
		return &core.Stream{Definition: core.Definition{Policy: p}, Leader: 1, Members: members}
	}
	in, out := core.Member{Node: 2, InSync: true}, core.Member{Node: 2}
	master := core.Member{Node: 1, InSync: true}
	pair := stream(core.Pair(2, 1, core.FlushLazy), master, in)
	left := stream(core.Pair(2, 1, core.FlushLazy), master, out)
	single := stream(core.Single(core.FlushLazy), master)
	see := func(want bool) {
		t.Helper()
		Await(t, "the front end to see its node", func() bool { return s.Available.BlockedBySlave(pair) == want })
		if s.Available.BlockedBySlave(left) || s.Available.BlockedBySlave(single) {
			t.Error("a master that waits for no slave waits in vain")
		}
	}
	see(false)
	nodes := s.Broker.Cluster().Nodes()
	nodes[0].Doubted = true
	s.Broker.SetNodes(nodes)
	see(true)
	nodes[0].Doubted = false
	s.Broker.SetNodes(nodes)
	see(false)
}
