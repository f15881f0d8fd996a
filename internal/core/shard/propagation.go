package shard

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/propagation"
)

// The rules for confirmed changes are in package propagation. The code below applies them to heartbeats and requests.

// A node whose metadata is not current stops waiting for it after this many heartbeats in a row. Heartbeats are counted
// instead of time, because a node that was paused has had no chance to catch up.
const (
	isolatedBeatsMax = 6  // without contact with a majority
	unleasedBeatsMax = 30 // without a lease
)

// metadataState is what this node knows about the metadata on all nodes.
type metadataState struct {
	barrier propagation.Barrier
	horizon propagation.Horizon

	joined   bool           // this process has registered, so it has applied all that an earlier one did
	reportTo []core.Session // the processes that wait for what was applied in this step
	queried  core.Index     // the peers were last asked to report this index

	isolatedBeats, unleasedBeats int
	stale                        bool
}

// Freshness describes how current this node's metadata is.
type Freshness struct {
	// CurrentUntil is the time before which every confirmed change is applied on this node.
	CurrentUntil core.Time
	// Stale is set from when the node gives up waiting for a majority until it is current again.
	Stale bool
	// Waits is set unless the node has given up: a request that arrives after CurrentUntil must wait.
	Waits bool
	// Confirmed is the revision up to which all changes hold on every node.
	Confirmed core.Revision
}

// whenConfirmed calls done once everything that this node has applied holds on every node.
func (s *Shard) whenConfirmed(done func(error)) {
	s.metadata.barrier.Wait(s.now.Mono, s.machine.Applied(), done)
}

// confirmApplied is whenConfirmed for changes that other nodes may have proposed. Peers report those only in their next
// heartbeat, unless they are asked.
func (s *Shard) confirmApplied(done func(error)) {
	if applied := s.machine.Applied(); applied > s.metadata.queried {
		s.metadata.queried = applied
		for _, p := range s.order {
			if s.metadata.barrier.Applied(p.node) < applied {
				s.send(p.node, &core.BeatAnswer{Applied: s.agreed.done, Query: true})
			}
		}
	}
	s.whenConfirmed(done)
}

// appliedReported handles a peer's report of its index, and responds to its query once this node has applied as much.
func (s *Shard) appliedReported(p *peer, b *core.BeatAnswer) {
	s.metadata.barrier.Observe(p.node, b.Applied)
	if session := core.SessionOf(p.id.Incarnation); b.Query {
		s.applied.Add(b.Applied, func() { s.reportAppliedTo(session) })
		s.applied.Reached(s.agreed.done)
	}
}

// reportAppliedTo makes this step end with a report of the applied index to the process with the given session.
func (s *Shard) reportAppliedTo(session core.Session) {
	if !slices.Contains(s.metadata.reportTo, session) {
		s.metadata.reportTo = append(s.metadata.reportTo, session)
	}
}

// appliedIndex returns the index that a heartbeat's answer requires of the peer. After a restart, the process may not
// have applied yet what its predecessor had, but its log has those entries.
func (s *Shard) appliedIndex() core.Index {
	if !s.metadata.joined {
		return max(s.agreed.done, s.agreed.rep.Status().Last)
	}
	return s.agreed.done
}

// appliedByUnheard returns what the nodes that a peer does not hear have applied, so that one broken link does not
// delay that peer's changes.
func (s *Shard) appliedByUnheard(p *peer) (applied []core.AppliedIndex) {
	for _, n := range p.Report().Unheard {
		if s.living(n) {
			applied = append(applied, core.AppliedIndex{Node: n, Index: s.metadata.barrier.Applied(n)})
		}
	}
	return applied
}

// observeApplied records the indexes in a peer's heartbeat.
func (s *Shard) observeApplied(p *peer, b *core.Beat) {
	s.metadata.barrier.Observe(p.node, b.Applied)
	for _, a := range b.Others {
		s.metadata.barrier.Observe(a.Node, a.Index)
	}
}

// countUnavailableBeats is called for each heartbeat.
func (s *Shard) countUnavailableBeats() {
	m := &s.metadata
	if m.isolatedBeats++; !s.ownHealth().Isolated {
		if m.isolatedBeats > isolatedBeatsMax {
			m.unleasedBeats = 0 // contact is back, so the metadata will be soon
		}
		m.isolatedBeats = 0
	}
	if m.unleasedBeats++; s.leased() {
		m.unleasedBeats = 0
	}
}

// propagate ends a control step. It tells the proposers of new commands that this node has applied them, confirms this
// node's own changes, and publishes the freshness of the metadata.
func (s *Shard) propagate() {
	m, applied := &s.metadata, s.agreed.done
	for _, p := range s.order {
		if slices.Contains(m.reportTo, core.SessionOf(p.id.Incarnation)) {
			s.send(p.node, &core.BeatAnswer{Applied: applied})
		}
	}
	m.reportTo = m.reportTo[:0]
	m.barrier.Observe(s.cfg.Self.Node, applied)
	voters := s.machine.Voters()
	m.barrier.Advance(s.now.Mono, propagation.Cluster{Nodes: s.machine.Nodes(), Voters: voters, Timeout: s.failureTimeout()})

	f := Freshness{Confirmed: core.Revision(m.barrier.Confirmed())}
	if s.member {
		f.CurrentUntil = m.horizon.Until(s.cfg.Self.Disk, applied, voters)
	}
	gaveUp := m.isolatedBeats >= isolatedBeatsMax || m.unleasedBeats >= unleasedBeatsMax
	// A node that gives up is stale at once, because its horizon can pass between two steps.
	m.stale = gaveUp && f.CurrentUntil < s.now.Mono+2*s.opt.Beat || m.stale && f.CurrentUntil <= s.now.Mono
	f.Stale, f.Waits = m.stale, !gaveUp || !m.stale
	s.out.View.Freshness = &f
}
