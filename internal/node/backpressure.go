package node

import (
	"cmp"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
)

// Each stream has its own replication window, and a majority commits without its slowest follower. With many streams,
// entries for that follower would pile up in the leader's send queue, or in front of the follower's disk. Raft sends lost
// entries again, so they are dropped if such a queue is full. Other messages can only be slowed down.
const (
	queueBytesMin = 16 << 20
	// droppableBytesMin is the size from which an append is dropped, so that streams with little traffic are not delayed.
	droppableBytesMin = 16 << 10
)

// tailsBytes returns the limit for all tails, which grows with the node's memory.
func (n *Node) tailsBytes() int { return cmp.Or(n.cfg.Options.TailsBytes, shard.TailsBytes) }

// queueLimit returns the size above which the queue for one peer, or for the disk, is full.
func (n *Node) queueLimit() int64 { return int64(max(2*n.tailsBytes(), queueBytesMin)) }

// shouldDrop reports whether a message is dropped instead of being added to a queue with so many bytes.
func (n *Node) shouldDrop(m core.Message, queued int64) bool {
	r, ok := m.(*core.Replicate)
	if !ok || queued <= n.queueLimit() || r.Type != core.RepAppend || sizeOf(&core.Write{Entries: r.Entries}) < droppableBytesMin {
		return false
	}
	def := n.view.stream(r.Stream)
	return def != nil && def.Policy.Raft() && def.Gen == r.Gen && !def.Changing
}

// awaitDisk waits while a working disk is far behind, and returns false if the link ends meanwhile. It does not wait for
// a stalled disk, because this node's clients still need the responses of other nodes.
func (r *laneReader) awaitDisk() bool {
	n := r.link.n
	for r.kind == core.LaneBulk && n.memory.queued.Load() > n.queueLimit()+behindBytes && !n.memory.congested.Load() {
		select {
		case <-time.After(5 * time.Millisecond):
		case <-r.link.done:
			return false
		}
	}
	return true
}
