package stream

import (
	"trine/internal/core"
	"trine/internal/core/record"
)

// MissesTakeover reports whether the log has yet to record the last takeover of s.
func (r *Roles) MissesTakeover(s *core.Stream) bool {
	_, recorded := r.Current(s)
	return s.Takeover != nil && s.Takeover.Revision > recorded
}

// MissesRole reports whether the log has yet to record the role of s.
//
// It is false if the log is ahead of s, which is then from an outdated catalog. A role that is newer than
// s.RoleRevision but not than s.Revision was lost in a recovery from quorum loss, and the catalog overrules it.
func (r *Roles) MissesRole(s *core.Stream) bool {
	_, recorded := r.Current(s)
	return recorded != s.RoleRevision && recorded <= s.Revision
}

// Missing returns the entries that bring a log that ends at end up to date with the role of s. Any prefix of them may
// survive a crash, and a later call returns the rest.
func (r *Roles) Missing(s *core.Stream, end core.Offset, now core.Stamp) (entries []core.Entry) {
	skipTo := func(to core.Offset) {
		for _, blank := range record.Pad(nil, end, to, now) {
			h, _ := record.Parse(blank) // Pad has just built it
			entries = append(entries, core.Entry{Kind: core.EntryBatch, Count: h.Span(), Data: blank})
			end = h.Next()
		}
	}
	skipTo(r.Takeover.SkipTo)
	if t := s.Takeover; r.MissesTakeover(s) {
		entries = append(entries, RoleEntry{Revision: t.Revision, Takeover: true, EpochMin: t.EpochMin, Skip: t.Skip}.Entry())
		if skipTo(end + t.Skip); t.Revision == s.RoleRevision {
			return entries
		}
	}
	if r.MissesRole(s) {
		entries = append(entries, RoleEntry{Role: s.Role, Revision: s.RoleRevision}.Entry())
	}
	return entries
}

// PrecedesTakeover reports whether a producer has appended nothing since the last takeover, and has no open transaction.
// The other cluster may then have acknowledged later batches of it.
func (m *Memory) PrecedesTakeover(producer int64) bool {
	p := m.producers.get(producer)
	return p != nil && p.open == closed && m.roles != nil && p.index < m.roles.Takeover.Index
}
