package shard

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
)

func TestVoterRenewsNoLeaseOnceItHasStoredAFence(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	renews := func() bool {
		turn := c.step(n, Event{Kind: Message, Peer: runOf(3), Msg: &core.Beat{Sent: c.now, Health: core.Health{Reported: true}}})
		return slices.ContainsFunc(turn.Sends, func(s Send) bool { _, ok := s.Msg.(*core.BeatAnswer); return ok })
	}
	if !renews() {
		t.Fatal("a healthy node gets no lease")
	}
	n.propose(catalog.Fence(runOf(3)), func(core.Index, []byte, error) {})
	turn := c.step(n)
	if renews() {
		t.Error("renewed the lease while the fence is in the log")
	}
	// The other nodes hear nothing more of node 3, and it cannot register again.
	c.drop = func(from core.NodeID, s Send) bool {
		_, beat := s.Msg.(*core.Beat)
		return from == 3 && (!beat || s.To != 1)
	}
	c.perform(n, turn)
	c.run(3 * core.Second)
	if !n.fenced(runOf(3)) || !n.peers[3].Supportable() {
		t.Fatalf("fenced = %v, supportable = %v; want both", n.fenced(runOf(3)), n.peers[3].Supportable())
	}
	if renews() {
		t.Error("renewed the lease of a fenced node")
	}
}
