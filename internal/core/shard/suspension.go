package shard

import (
	"trine/internal/core"
	"trine/internal/core/catalog"
)

// suspension is a peer's suspension as this node has seen it.
type suspension struct {
	revision core.Revision // 0: the peer is not suspended
	since    core.Time
	ending   bool // a command to end it is in flight
}

// fenceCommand returns the command that declares a peer failed. A process that this node has been connected to, and
// that is only silent, may still have clients, so it is suspended.
func (s *Shard) fenceCommand(p *peer) []byte {
	if s.version < core.SuspendVersion || p.Gone() || p.firstSeen == 0 {
		return catalog.Fence(p.id)
	}
	return catalog.Suspend(p.id)
}

// checkSuspension ends a peer's suspension if its process has ended, or has been silent for too long. Every node
// measures the time, because any of them can become the metadata leader.
func (s *Shard) checkSuspension(p *peer) {
	if s.aliveInCatalog(p.id) {
		return
	}
	d, _ := s.machine.Document(core.SuspensionKey(p.node))
	if d.Revision != p.suspension.revision {
		p.suspension = suspension{revision: d.Revision, since: s.now.Mono}
		if d.Revision != 0 {
			s.note(4, "node suspended; keeping what its connections own", "node", p.node, "limit_s", core.SuspensionLimit/core.Second)
		}
	}
	if d.Revision == 0 || p.suspension.ending || !s.agreed.leads {
		return
	}
	if p.Gone() || s.now.Mono-p.suspension.since >= core.SuspensionLimit {
		p.suspension.ending = true
		s.propose(catalog.EndSuspension(p.node, d.Revision), func(core.Index, []byte, error) { p.suspension.ending = false })
	}
}

// lostByFailure reports whether a queue that has consumers on this node may have been removed only because the node is
// declared failed: it belonged to this process, or it is deleted when it has no consumers.
func (s *Shard) lostByFailure(st *core.Stream) bool {
	q := st.Queue
	return q != nil && (st.Owner.Incarnation == s.cfg.Self.Incarnation || q.AutoDelete || q.IdleMs > 0) && s.fenced(s.cfg.Self)
}
