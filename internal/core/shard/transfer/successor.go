package transfer

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/health"
	"trine/internal/core/replica"
)

func (m *Manager) members(r *Replica) []core.Member { return m.Meta.Members(r.Base()) }

// movable reports whether the stream's mode allows a transfer that no operator has requested.
func (r *Replica) movable() bool {
	return r.Def == nil || !r.Def.Changing && r.Def.Policy.Election != core.ElectNone
}

// Successor returns the replica that should lead a stream instead of this one, or 0, and whether that is urgent.
func (m *Manager) Successor(r *Replica) (to core.DiskID, urgent bool) {
	if to = m.healthiest(r); to == 0 {
		to = m.unreachableSuccessor(r)
	}
	if to != 0 {
		return to, true
	}
	if to, urgent = m.planned(r); to == 0 || !m.acceptable(to, urgent) {
		return 0, false
	}
	// A preferred replica that is low on space would give up the leadership at the next write. Each change of its
	// verdict causes a review, so its delay starts again when it has space.
	if p := m.Peers.Get(m.Peers.NodeOf(to)); !urgent && p != nil && p.Verdict.LowOnSpace {
		return 0, false
	}
	return to, urgent
}

// healthiest prefers a healthier replica that is caught up, then the lowest penalty, and then the order of the members.
func (m *Manager) healthiest(r *Replica) (best core.DiskID) {
	lowest, bestCaughtUp := 0, false
	for _, o := range m.healthier(r) {
		caughtUp, penalty := m.caughtUp(r, o.Disk), m.Peers.Penalty(o.Node)
		if best == 0 || caughtUp && !bestCaughtUp || caughtUp == bestCaughtUp && penalty < lowest {
			best, lowest, bestCaughtUp = o.Disk, penalty, caughtUp
		}
	}
	return best
}

// healthier returns the members that would be better leaders. It must not call Log.Status, which calls Exclusion.
func (m *Manager) healthier(r *Replica) (members []core.Member) {
	own := m.Peers.Penalty(m.Self.Node)
	if r.Blocked() && r.Raft {
		own = max(own, health.PenaltyFull)
	}
	if own == 0 || !r.movable() || r.Raft && !m.canElect(r) {
		return nil
	}
	for _, o := range m.members(r) {
		switch penalty := m.Peers.Penalty(o.Node); {
		case penalty >= own || !m.eligible(r, o):
		case own != health.PenaltyStalled && r.Def != nil && !m.Peers.HasSpace(o.Node):
		case own < health.PenaltyFull && r.Def != nil && len(r.Def.To) > 0 && !slices.Contains(r.Def.To, o.Node):
			// The replica is moving away, and would return the leadership.
		case own < health.PenaltyRelapsed && (m.Peers.Unstable(r.Now(), o.Node) || penalty > 0 && m.Peers.Settling(r.Now())):
			// This leader works, and that one is likely to fail too.
		default:
			members = append(members, o)
		}
	}
	return members
}

// eligible reports whether a member is in sync, and on another node that can lead and will stay. The leader of the
// metadata need not be registered yet.
func (m *Manager) eligible(r *Replica, o core.Member) bool {
	n := m.Meta.NodeWithDisk(o.Disk)
	return n.Node != 0 && o.InSync && o.Node != m.Self.Node && m.Peers.CanFlush(o.Node) && m.Peers.Get(o.Node).Introduced() &&
		(n.Alive || r.Def == nil) && !n.Leaving && !n.Draining && !n.Witness
}

// canElect reports whether a majority of a Raft group could vote for a new leader. A voter that this node cannot reach
// counts unless it has failed, because the new leader may reach it.
func (m *Manager) canElect(r *Replica) bool {
	voters, able := r.Log.Voters(), 0
	for _, d := range voters {
		if n := m.Peers.NodeOf(d); m.Peers.CanFlush(n) || slices.Contains(m.Peers.Own().Unreachable, n) {
			able++
		}
	}
	return able > len(voters)/2
}

// acceptable reports whether a replica is healthy enough for a transfer that has another reason than health.
func (m *Manager) acceptable(d core.DiskID, urgent bool) bool {
	n := m.Peers.NodeOf(d)
	penalty := m.Peers.Penalty(n)
	return !m.Peers.Penalized || m.Peers.CanFlush(n) && (urgent || penalty == 0 || penalty < m.Peers.Penalty(m.Self.Node))
}

// planned returns the successor for reasons other than the health of the nodes.
func (m *Manager) planned(r *Replica) (to core.DiskID, urgent bool) {
	def := r.Def
	first := func(members []core.Member, suits func(core.Member) bool) core.DiskID {
		for _, o := range members {
			if o.Disk != m.Self.Disk && o.InSync && m.Peers.Reachable(o.Node) && m.Meta.DiskAlive(o.Disk) && suits(o) {
				return o.Disk
			}
		}
		return 0
	}
	if (r.Blocked() || r.Corrupt) && !r.Raft && def.Policy.Election != core.ElectNone {
		to = m.longest(r)
	} else if r.Corrupt && r.Raft && !def.Changing {
		to = first(def.Members, func(o core.Member) bool { return m.acceptable(o.Disk, false) })
	}
	if to == 0 && def.IsPartial(m.Self.Disk) && r.movable() { // it would read recent records from tiered storage
		to = first(def.Members, func(o core.Member) bool {
			return !def.IsPartial(o.Disk) && m.eligible(r, o) && m.Peers.HasSpace(o.Node) && m.acceptable(o.Disk, false)
		})
	}
	stays := func(o core.Member) bool { return !m.Meta.Node(o.Node).Draining && !def.IsPartial(o.Disk) }
	switch {
	case to != 0:
		return to, true
	case !r.Raft:
		return m.Meta.Catalog.Heir(r.ID)
	case len(def.Members) == 0 || def.Changing:
		return 0, false
	case m.Meta.Node(m.Self.Node).Draining:
		return first(def.Members, func(o core.Member) bool { return stays(o) && m.Peers.CanFlush(o.Node) }), true
	}
	return first(def.Members[:1], stays), false
}

// longest returns the in-sync follower with the most entries that can write.
func (m *Manager) longest(r *Replica) (best core.DiskID) {
	most := core.Index(-1)
	for _, p := range r.Log.Progress(r.Now()) {
		if n := m.Peers.NodeOf(p.Disk); n != m.Self.Node && p.InSync && p.Match > most && m.Peers.CanFlush(n) && (r.Corrupt || m.Peers.HasSpace(n)) {
			best, most = p.Disk, p.Match
		}
	}
	return best
}

// unreachableSuccessor returns the follower that should replace a leader that still reaches a majority of the metadata
// voters, but too few of its followers. The followers of a Raft group would hold an election instead.
//
// The successor may be cut off as well. Each replica therefore gives way only once for the same broken links, and to
// the next member in order, so that the leadership visits every candidate and then stays.
func (m *Manager) unreachableSuccessor(r *Replica) core.DiskID {
	unreachable, members := m.Peers.Own().Unreachable, r.Def.Members
	if len(unreachable) == 0 || r.Raft || !r.movable() || r.cutEpoch == m.Peers.CutEpoch || m.Peers.Settling(r.Now()) ||
		m.suffice(r, min(m.inSyncMinimum(r), r.Def.Policy.Copies), func(o core.Member) bool { return m.Peers.Reachable(o.Node) }) {
		return 0
	}
	self := slices.IndexFunc(members, func(o core.Member) bool { return o.Disk == m.Self.Disk })
	for i := 1; i < len(members); i++ {
		next := members[(self+i)%len(members)]
		follows := func(o core.Member) bool {
			return slices.Contains(unreachable, o.Node) ||
				m.Peers.Reachable(o.Node) && !slices.Contains(m.Peers.Health(o.Node).Unreachable, next.Node)
		}
		if next.InSync && m.Meta.DiskAlive(next.Disk) && !m.Meta.Node(next.Node).Draining && slices.Contains(unreachable, next.Node) &&
			m.suffice(r, min(r.Def.Policy.MinInSync, r.Def.Policy.Copies), follows) {
			return next.Disk
		}
	}
	return 0
}

// inSyncMinimum returns how many in-sync replicas a leader must keep, or else give way. A leader with failing links is
// likely to be declared failed next, and nothing could replace it if it were the only one. It therefore keeps a
// follower, unless giving way could lose acknowledged entries or has not helped.
func (m *Manager) inSyncMinimum(r *Replica) int {
	failed := r.cutEpoch == m.Peers.CutEpoch && r.Transfer == nil
	if !r.Raft && r.movable() && r.Def.Policy.Commit != core.CommitLeader && r.AckedEarly <= r.Applied && !failed &&
		m.Peers.Detector.LinksFailing(r.Now()) {
		return max(r.Def.Policy.MinInSync, 2)
	}
	return r.Def.Policy.MinInSync
}

// suffice reports whether the selected members are at least so many replicas, in as many zones as the stream requires.
func (m *Manager) suffice(r *Replica, replicas int, selected func(core.Member) bool) bool {
	for _, o := range m.members(r) {
		if selected(o) {
			replicas--
		}
	}
	return replicas <= 0 && (r.Def == nil || core.CountZones(r.Def.Members, m.Meta.Catalog.Zone, selected) >= r.Def.Policy.MinZones)
}

// Exclusion implements replica.Config.Exclusion. It applies only while peers.Set.Penalized is set.
func (m *Manager) Exclusion(r *Replica, d core.DiskID) replica.Exclusion {
	switch n, removed := m.Peers.NodeOf(d), !r.Raft && !r.InSync(d); {
	case removed && m.Peers.Health(n).Disk == core.DiskStalled:
		return replica.Suspended
	case removed && !r.MayRejoin(n), m.dispensable(r, n):
		return replica.Excluded
	}
	return replica.Included
}

// How much a follower delays its leader.
const (
	delaysNothing = iota
	delaysSome
	delaysAll
)

func (m *Manager) delay(r *Replica, n core.NodeID) int {
	switch h := m.Peers.Health(n); {
	case h.Demoted && h.Disk == core.DiskStalled, r.Raft && h.Disk == core.DiskFull,
		slices.Contains(m.Peers.Own().Unreachable, n) && len(m.healthier(r)) == 0:
		return delaysAll
	case h.Demoted && (!r.Raft || h.Disk == core.DiskSlow || h.Pace.Slow):
		return delaysSome
	}
	return delaysNothing
}

// dispensable reports whether the replica on a node delays the stream, and enough better ones are in sync: the stream's
// minimum of replicas and zones, and at least two if it is only slow.
func (m *Manager) dispensable(r *Replica, n core.NodeID) bool {
	level, minimum := m.delay(r, n), 1
	switch {
	case level == delaysNothing:
		return false
	case r.Def != nil && m.Peers.Reachable(n):
		minimum = max(1, r.Def.Policy.MinInSync)
	case r.Def != nil:
		minimum = max(1, m.inSyncMinimum(r))
	}
	if level == delaysSome {
		minimum = max(2, minimum)
	}
	return m.suffice(r, minimum, func(o core.Member) bool {
		return o.InSync && o.Node != n && !m.Meta.Catalog.IsWitness(o.Disk) &&
			(o.Node == m.Self.Node || m.Peers.Reachable(o.Node) && m.delay(r, o.Node) < level)
	})
}
