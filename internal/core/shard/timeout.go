package shard

import (
	"trine/internal/core"
	"trine/internal/core/catalog"
)

// lease.Timeout defines how the failure timeout changes. The code below keeps it in step with the metadata.

// failureTimeout returns how long a peer must be silent before this node may declare it failed.
func (s *Shard) failureTimeout() core.Time { return s.timeout.Wait(s.now.Mono) }

// supportDuration returns how long this node promises to support a peer's lease.
func (s *Shard) supportDuration(p *peer) core.Time {
	st := s.agreed.rep.Status()
	d := s.timeout.Promise(min(st.Persisted, st.Committed), s.sure())
	if d > core.FailureTimeoutMin && s.isDraining(p.node) {
		return core.FailureTimeoutMin // The node's removal, and all metadata after it, will wait for this promise.
	}
	return d
}

// supportsForLong reports whether this node's support of a peer lasts beyond the minimum failure timeout.
func (s *Shard) supportsForLong(n core.NodeID) bool {
	return s.grantor.Supports(s.now.Mono+core.FailureTimeoutMin, n)
}

// followTimeout takes the failure timeout from the applied metadata.
func (s *Shard) followTimeout() {
	t, revision := s.machine.FailureTimeout()
	if s.timeout.Update(t, revision) && s.member {
		s.note(0, "failure timeout changed", "timeout_ms", t.Target/core.Millisecond,
			"lease_ms", t.Lease/core.Millisecond, "wait_ms", t.Wait/core.Millisecond)
	}
}

// advanceTimeout proposes the next step of a change once it is safe, if this node leads the metadata.
func (s *Shard) advanceTimeout() {
	if !s.timeout.Changing() || s.advancingTimeout {
		return
	}
	if revision, ok := s.timeout.MayAdvance(s.now.Mono, s.machine.Nodes(), s.appliedOn); ok && s.agreed.leads {
		s.advancingTimeout = true
		s.propose(catalog.AdvanceTimeout(revision), func(core.Index, []byte, error) { s.advancingTimeout = false })
	}
}

// appliedOn returns the metadata index that a node is known to have applied.
func (s *Shard) appliedOn(n core.NodeID) core.Index {
	if n == s.cfg.Self.Node {
		return s.agreed.done
	}
	if p := s.peers[n]; p != nil {
		return p.applied
	}
	return 0
}
