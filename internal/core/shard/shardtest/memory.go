package shardtest

import (
	"trine/internal/core"
	"trine/internal/core/shard/readmem"
)

// Memory is a readmem.Account in which all pools have the same limit.
type Memory struct {
	Limit int
	Used  map[readmem.Pool]int

	Assigned, AssignLimit int // the results of Assign, for all peers
	Starved               int // calls of ReportStarved
}

// LimitMemory returns an account, and a gate for it.
func (n *Node) LimitMemory(limit int) (*Memory, *readmem.Gate) {
	m := &Memory{Limit: limit, AssignLimit: 1 << 30, Used: map[readmem.Pool]int{}}
	return m, readmem.NewGate(n.Loop, m)
}

// Reserve implements readmem.Account.
func (m *Memory) Reserve(p readmem.Pool, n int) bool {
	if m.Used[p] >= m.Limit {
		return false
	}
	m.Used[p] += n
	return true
}

// Release implements readmem.Account.
func (m *Memory) Release(p readmem.Pool, n int) { m.Used[p] -= n }

// ReadBytesMax implements readmem.Account.
func (m *Memory) ReadBytesMax() int { return 4 << 20 }

// Assign implements readmem.Account.
func (m *Memory) Assign(_ core.NodeID, n int) (used, limit int) {
	m.Assigned += n
	return m.Assigned, m.AssignLimit
}

// ReportStarved implements readmem.Account.
func (m *Memory) ReportStarved() { m.Starved++ }

// Total returns the bytes of all pools.
func (m *Memory) Total() (bytes int) {
	for _, n := range m.Used {
		bytes += n
	}
	return bytes
}

type oversize int

func (oversize) Error() string     { return "oversize" }
func (n oversize) EntryBytes() int { return int(n) }

// Oversize returns the error of a load whose first entry is too large.
func Oversize(e core.Entry) error {
	return &core.Error{Kind: core.TooLarge, Err: oversize(len(e.Data))}
}
