package node

import (
	"sync/atomic"

	"trine/internal/core"
)

// memory is what the node holds of what is under way, for front ends that must know it at once.
type memory struct {
	held   atomic.Int64 // as the shard said with its last turn
	unsent atomic.Int64 // to peers, of lanes where it is much
	queued atomic.Int64 // for the disk
	states atomic.Int64 // see StateBytes

	congested atomic.Bool // see checkCongestion

	// Only checkCongestion uses these fields.
	written    int64     // the disk's completed bytes at progressAt
	progressAt core.Time // when it had last completed another progressBytes
}

// behindBytes is how much waits for a disk that is slower than what clients send.
const behindBytes = 2 * carryBytesMax

// Memory says how many bytes of streams and messages the node holds, and whether its disk is behind.
// A congested disk does not count as behind, because that slows all clients, also those of other nodes' streams.
func (n *Node) Memory() (held int64, behind bool) {
	queued := n.memory.queued.Load()
	// Queued writes and local copies are usually in a tail as well, and remote copies in a send queue.
	held = max(max(n.memory.held.Load(), queued)+n.memory.unsent.Load(), n.fanouts.Bytes())
	return held, queued > behindBytes && !n.memory.congested.Load()
}

// StateBytes returns the memory that replicas use for the backlogs of queues and for the producers of topics.
func (n *Node) StateBytes() int64 { return n.memory.states.Load() }

// A disk that is behind counts as congested if a flush has been pending for congestedAfter, and the disk has not completed
// progressBytes in that time. A busy disk completes far more.
const (
	congestedAfter = core.Second
	progressBytes  = 8 << 20
)

// checkCongestion decides whether the shard must stop adding to what waits for a stalled disk, and
// reports whether that has changed.
func (m *memory) checkCongestion(now core.Time, disk *core.DiskStats) (congested, changed bool) {
	if disk.Completed.Written-m.written >= progressBytes {
		m.written, m.progressAt = disk.Completed.Written, now
	}
	congested = min(disk.Pending, now-m.progressAt) > congestedAfter && m.queued.Load() > behindBytes
	return congested, m.congested.Swap(congested) != congested
}

// unsentMin is how much a lane has to send before it counts, and the step in which it does.
const unsentMin = 1 << 20

// count takes that n bytes wait now, where that is a step more than before. Call it with mu held.
func (l *lane) count(n int) {
	if n-l.counted >= unsentMin && !l.over {
		l.link.n.memory.unsent.Add(int64(n - l.counted))
		l.link.unsent.Add(int64(n - l.counted))
		weight := min(n-l.counted, messageWeightMax)
		l.link.pending.Add(int64(weight))
		l.counted, l.weight = n, l.weight+weight
	}
}

// taken records that the writer has taken n bytes, and reports whether it must call sent for them. The weight is reset
// whenever the writer has taken as much as was queued at the previous reset. Call it with mu held.
func (l *lane) taken(n int) bool {
	if l.over {
		return false
	}
	if l.backlog -= n; l.backlog <= 0 {
		if l.weight > 0 && l.link.pending.Add(int64(-l.weight)) <= l.link.pendingLimit() {
			l.link.fullAt.Store(0)
		}
		l.weight, l.backlog = 0, l.pending.Len()
	}
	moved := max(l.counted-l.pending.Len(), 0)
	l.writing, l.counted = l.writing+moved, l.counted-moved
	return moved > 0
}

// sent says that what was taken has left; over: and that nothing will any more.
func (l *lane) sent(over bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := l.writing
	if l.writing = 0; over {
		l.over = true
		n += l.counted
	}
	l.link.n.memory.unsent.Add(int64(-n))
	l.link.unsent.Add(int64(-n))
}
