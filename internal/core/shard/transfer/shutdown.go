package transfer

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/replica"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/peers"
)

const (
	shutdownTimeout = 3 * core.Second
	drainTimeout    = core.Second // for followers to receive what only their leader has acknowledged
)

type shutdown struct {
	done                func() // nil once it has been called
	startedAt           core.Time
	proposed, committed bool // the command that transfers all leader-follower streams

	listed bool // the lists below are complete
	// The replicas that the shutdown may have to wait for. Each check continues where the last one stopped.
	unreplicated, groups, windows []*Replica
}

// Stopping reports whether Shutdown was called, and whether it is still in progress.
func (m *Manager) Stopping() (called, inProgress bool) {
	return m.shutdown != nil, m.shutdown != nil && m.shutdown.done != nil
}

func (r *Replica) movesByCommand() bool {
	return r.Leads && !r.Raft && r.Def.Policy.Election != core.ElectNone
}

func (m *Manager) alone() bool { return !slices.ContainsFunc(m.Peers.All, (*peers.Peer).Reachable) }

// Shutdown transfers everything that this node leads. CheckShutdown calls done when that has ended or timed out.
func (m *Manager) Shutdown(done func()) {
	m.Loop.Info("transferring leadership before shutdown")
	m.shutdown = &shutdown{done: done, startedAt: m.Loop.Now.Mono, proposed: m.alone(), committed: m.alone()}
	alone := m.alone()
	m.replicas.Walk(local.Task{Name: "shutdown"}, func(r *Replica) {
		if !alone {
			m.track(r)
		}
		if !alone && !r.Leads && r.Queue != nil && r.Queue.HasWindow() {
			m.shutdown.windows = append(m.shutdown.windows, r)
		}
		if !alone && r.movesByCommand() {
			r.yield(0)
		} else {
			r.PrepareHandover(!m.movesByRaft(r))
		}
	}, func() { m.shutdown.listed = true })
	m.Loop.After(drainTimeout, func() {})
	m.Loop.After(shutdownTimeout, func() {})
}

// CheckShutdown must be called at the end of each control step.
func (m *Manager) CheckShutdown() {
	s := m.shutdown
	if s == nil || s.done == nil {
		return
	}
	elapsed := m.Loop.Now.Mono - s.startedAt
	if !s.proposed && s.listed && (elapsed >= drainTimeout || m.replicated()) {
		s.proposed = true
		m.Proposer.Propose(catalog.HandOver(m.Self), func([]byte, error) {
			s.committed = true
			m.yieldGroups(true)
		})
	}
	switch remaining := m.remainingGroups(); {
	case elapsed < shutdownTimeout && (!s.committed || !s.listed || len(remaining) > 0 || !m.windowsRevoked()):
		return
	case !s.committed:
		m.Loop.Warn("timed out transferring leadership; the cluster metadata could not be updated")
	case len(remaining) > 0:
		remaining = slices.DeleteFunc(remaining, func(r *Replica) bool { return !m.movesByRaft(r) })
		m.Loop.Warn("timed out transferring leadership", "streams", len(remaining), "first", remaining[0].Name())
	}
	s.done()
	s.done = nil
}

// replicated reports whether the reachable in-sync followers have all entries of this node's leader-follower streams.
func (m *Manager) replicated() bool {
	for s := m.shutdown; len(s.unreplicated) > 0; s.unreplicated = s.unreplicated[1:] {
		r := s.unreplicated[0]
		if r.movesByCommand() && slices.ContainsFunc(r.Log.Progress(r.Now()), func(p replica.Progress) bool {
			return p.InSync && p.Match < r.Log.Status().Last && m.Peers.DiskReachable(p.Disk)
		}) {
			return false
		}
		r.tracked = false
	}
	return true
}

// windowsRevoked reports whether no queue needs this follower in order to revoke its unused reservations. The leader
// revokes them if the queue loses its quorum with this node. They would otherwise be marked as redelivered.
func (m *Manager) windowsRevoked() bool {
	for s := m.shutdown; len(s.windows) > 0; s.windows = s.windows[1:] {
		r := s.windows[0]
		if !r.Dropped && r.Queue.HasWindow() && m.Meta.LosesQuorum(r.Def) && m.Peers.DiskReachable(r.Log.Status().Leader) {
			return false
		}
	}
	return true
}

// yieldGroups transfers the Raft groups. It repeats that, because a quiesced group first elects its leader again, and
// ignores the request that woke it.
func (m *Manager) yieldGroups(first bool) {
	if m.shutdown.done == nil {
		return
	}
	m.replicas.Walk(local.Task{Name: "yield groups"}, func(r *Replica) {
		m.track(r)
		if m.movesByRaft(r) && (first || !r.Log.Yields()) {
			r.yield(0)
		}
	}, func() { m.Loop.After(m.Heartbeat, func() { m.yieldGroups(false) }) })
}

// movesByRaft reports whether this node leads a Raft group that another node could lead.
func (m *Manager) movesByRaft(r *Replica) bool {
	return r.Raft && r.Leads && len(m.members(r)) > 1 && !m.alone()
}

// track makes the shutdown wait for a leader.
func (m *Manager) track(r *Replica) {
	switch s := m.shutdown; {
	case r.tracked:
	case r.movesByCommand():
		r.tracked, s.unreplicated = true, append(s.unreplicated, r)
	case m.movesByRaft(r):
		r.tracked, s.groups = true, append(s.groups, r)
	}
}

// remainingGroups returns the tracked Raft groups, from the first one that has not moved.
func (m *Manager) remainingGroups() []*Replica {
	s := m.shutdown
	for len(s.groups) > 0 && !m.movesByRaft(s.groups[0]) {
		s.groups[0].tracked = false
		s.groups = s.groups[1:]
	}
	return s.groups
}
