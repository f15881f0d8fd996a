package shard

import (
	"bytes"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
)

// A restarted node finds its peers' processes in its stored metadata before it connects to them.
func TestPeerKnownFromTheMetadataIsSuspendedOnceConnected(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	c.step(n, Event{Kind: LinkDown, Peer: runOf(2)})
	p := n.peers[2]
	p.id, p.firstSeen, n.version = core.Peer{Node: 2}, 0, core.SuspendVersion
	n.meet()
	c.step(n, Event{Kind: LinkUp, Peer: runOf(2)})
	if !bytes.Equal(n.fenceCommand(p), catalog.Suspend(runOf(2))) {
		t.Error("a connected process that falls silent would lose its queues at once")
	}
}
