package node

import (
	"sync"

	"trine/internal/core"
	"trine/internal/core/shard/readmem"
	mem "trine/internal/util/memory"
)

// readMemory implements readmem.Account. What a read or a delivery has passed to a client's socket counts as
// mem.Responses, so further ones wait while that is exhausted.
type readMemory struct {
	account *mem.Account
	loops   *loops // its links change only while no shard is running

	mu       sync.Mutex
	used     map[readmem.Pool]int
	assigned map[core.NodeID]int
}

func newReadMemory(account *mem.Account, l *loops) *readMemory {
	return &readMemory{account: account, loops: l, used: map[readmem.Pool]int{}, assigned: map[core.NodeID]int{}}
}

func (m *readMemory) ReadBytesMax() int { return m.account.Limit(mem.Reads) / 2 }

func (m *readMemory) Reserve(p readmem.Pool, n int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.used[p] >= m.limit(p) {
		return false
	}
	m.add(p, n)
	return true
}

func (m *readMemory) Release(p readmem.Pool, n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.add(p, -n)
}

func (m *readMemory) Assign(peer core.NodeID, n int) (used, limit int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	used = m.assigned[peer] + n
	m.assigned[peer] = used
	if peer != 0 {
		return used, m.limit(readmem.Pool{Kind: readmem.Deliveries, Peer: peer})
	}
	return max(used, int(m.account.Used(mem.Responses))), m.account.Limit(mem.Responses)
}

func (m *readMemory) ReportStarved() { m.account.ReportStarved() }

func (m *readMemory) add(p readmem.Pool, n int) {
	m.used[p] += n
	switch p.Kind {
	case readmem.Deliveries: // the socket or the link that has them counts them
	case readmem.ReadAhead:
		m.account.Add(mem.Caches, n)
	default:
		m.account.Add(mem.Reads, n)
	}
}

// limit returns the current limit of a pool. Each peer has an equal share, so that a node receives no more from all
// leaders together than from its own queues.
func (m *readMemory) limit(p readmem.Pool) int {
	limit := m.account.Limit(mem.Responses)
	free, share := limit-int(m.account.Used(mem.Responses)), limit/max(len(m.loops.links), 1)
	switch {
	case p.Kind == readmem.ReadAhead:
		return m.account.Limit(mem.Caches) / 2
	case p.Peer != 0 && p.Kind == readmem.Deliveries:
		return share
	case p.Peer != 0:
		return share - m.unsentTo(p.Peer)
	case p.Kind == readmem.Deliveries && free > 0: // the pool includes its own responses
		return limit
	}
	return free
}

// unsentTo returns the bytes that wait to be sent to a peer.
func (m *readMemory) unsentTo(peer core.NodeID) int {
	k := m.loops.links[peer]
	if k == nil {
		return 0
	}
	return int(k.unsent.Load())
}
