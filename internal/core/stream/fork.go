package stream

import (
	"maps"
	"slices"
)

// revisionProducers is the number of new producers after which Revision changes.
const revisionProducers = 512

// Fork returns a copy to which a leader can append its uncommitted entries. It shares the producers with m until either
// changes them. It only counts aborted transactions, so it cannot be encoded or serve consumers.
func (m *Memory) Fork() *Memory {
	c := &Memory{epochs: slices.Clone(m.epochs), producers: m.producers.clone(), idle: m.idle, open: m.open,
		opened: slices.Clone(m.opened), forked: true, unlisted: m.unlisted + int32(len(m.aborted)),
		named: maps.Clone(m.named), offsets: maps.Clone(m.offsets), manifest: m.manifest}
	if m.roles != nil {
		c.roles = new(*m.roles)
	}
	return c
}

// Revision changes when the forks of m should be replaced: they count aborted transactions that m has removed, or no
// longer share many of its producers.
func (m *Memory) Revision() uint16 { return m.revision }

// Clone returns a complete and independent copy.
func (m *Memory) Clone() *Memory {
	c := m.Fork()
	c.aborted, c.forked, c.unlisted = slices.Clone(m.aborted), m.forked, m.unlisted
	return c
}
