package shard

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/health"
	"trine/internal/core/replica"
)

// These are the reactions to a node's penalty (package health). None of them needs that node's disk.
//
//   - A leader transfers its leadership to an in-sync replica with a lower penalty (yield.go).
//   - A leader removes replicas that are demoted or out of its reach from the in-sync set. It
//     waits for them until the metadata has committed that.
//   - A Raft leader uses a witness's vote instead of waiting for such a replica.
//   - A demoted node sends its readers to the leader (readredirect.go).

// transferRetry is the pause after an urgent leadership transfer that could not begin.
const transferRetry = 200 * core.Millisecond

// penaltyOf returns the penalty of a node, or 0 if it is unknown.
func (s *Shard) penaltyOf(n core.NodeID) int {
	if !s.condition.penalized {
		return 0
	}
	return s.detector.Of(n).Penalty
}

// canFlush reports whether a node is reachable and its disk takes writes, so that it can vote.
func (s *Shard) canFlush(n core.NodeID) bool {
	return s.living(n) && s.detector.Of(n).Disk < core.DiskFull
}

// reviewLeaderships has every leader on this node look for a better one, and at its in-sync set.
func (s *Shard) reviewLeaderships() {
	for _, c := range s.list {
		if !c.leads || c.def == nil || len(c.def.Members) < 2 {
			continue
		}
		s.lookHeir(c, false)
		if !c.raft {
			s.mark(c)
		}
	}
}

// fitterReplica returns the replica that should lead instead of this one, or 0 if there is none. Among
// equals, the order of the members decides, which spreads the load.
func (s *Shard) fitterReplica(c *copyOf) core.DiskID {
	best, lowest, caughtUp := core.DiskID(0), 0, false
	for _, m := range s.fitterMembers(c) {
		fit, penalty := s.fit(c, m.Disk), s.penaltyOf(m.Node)
		if best == 0 || fit && !caughtUp || fit == caughtUp && penalty < lowest {
			best, lowest, caughtUp = m.Disk, penalty, fit
		}
	}
	return best
}

// fitterMembers returns the members that would be better leaders because their nodes have a lower penalty
// or have space. It must not call the replica's Status, which calls it by way of exclusion.
func (s *Shard) fitterMembers(c *copyOf) (fitter []core.Member) {
	own := s.penaltyOf(s.cfg.Self.Node)
	if len(c.refused) > 0 && c.raft {
		own = max(own, health.PenaltyFull)
	}
	if own == 0 || c.def != nil && (c.def.Changing || c.def.Policy.Election == core.ElectNone) || c.raft && !s.canElect(c) {
		return nil
	}
	for _, m := range s.membersOf(c) {
		if s.penaltyOf(m.Node) >= own || !s.mayTakeOver(c, m) || own != health.PenaltyStalled && c.def != nil && !s.hasSpace(m.Node) {
			continue
		}
		if own < health.PenaltyFull && c.def != nil && len(c.def.To) > 0 && !slices.Contains(c.def.To, m.Node) {
			continue // the replica is moving away, and would hand the leadership back
		}
		if own < health.PenaltyRelapsed && s.detector.Unstable(s.now.Mono, m.Node) {
			continue // this leader works, and that one is likely to fail again
		}
		if own < health.PenaltyRelapsed && s.penaltyOf(m.Node) > 0 && s.now.Mono < s.condition.settledAt {
			continue
		}
		fitter = append(fitter, m)
	}
	return fitter
}

// mayTakeOver reports whether a member is in sync, and on another node that can lead and will stay.
// The leader of the metadata need not be registered yet.
func (s *Shard) mayTakeOver(c *copyOf, m core.Member) bool {
	i := slices.IndexFunc(s.machine.Nodes(), func(n core.NodeInfo) bool { return n.Disk == m.Disk })
	if i < 0 || !m.InSync || m.Node == s.cfg.Self.Node || !s.canFlush(m.Node) || !s.peers[m.Node].Introduced() {
		return false
	}
	n := &s.machine.Nodes()[i]
	return (n.Alive || c == s.agreed) && !n.Leaving && !n.Draining && !n.Witness
}

// canElect reports whether a majority of a Raft group could vote for a new leader. A voter that this
// node cannot reach counts unless it has failed, because the new leader may reach it.
func (s *Shard) canElect(c *copyOf) bool {
	voters, able := c.rep.Voters(), 0
	for _, d := range voters {
		if n := s.nodeOf(d); s.canFlush(n) || slices.Contains(s.ownHealth().Unreachable, n) {
			able++
		}
	}
	return able > len(voters)/2
}

// welcomes reports whether a leadership may move to a replica for another reason than this node's
// health. An operator's request (urgent) goes ahead unless the replica cannot write.
func (s *Shard) welcomes(d core.DiskID, urgent bool) bool {
	if !s.condition.penalized {
		return true
	}
	n := s.nodeOf(d)
	penalty := s.penaltyOf(n)
	return s.canFlush(n) && (urgent || penalty == 0 || penalty < s.penaltyOf(s.cfg.Self.Node))
}

// tendMetadataLeader transfers the leadership of the metadata to a fitter voter.
func (s *Shard) tendMetadataLeader() {
	a := s.agreed
	if !a.leads || s.now.Mono < a.yieldAt || s.leaving != nil {
		return
	}
	if to := s.fitterReplica(a); to != 0 && s.fit(a, to) {
		a.yieldAt = s.now.Mono + yieldRetry
		a.rep.Yield(s.now.Mono, to)
		s.mark(a)
	}
}

// How much a leader would gain by not waiting for a follower.
const (
	hindersNot = iota
	hindersSome
	hindersAll
)

// hindrance rates how much a follower holds up this node's leadership of a stream.
func (s *Shard) hindrance(c *copyOf, n core.NodeID) int {
	switch h := s.detector.Of(n); {
	case h.Demoted && h.Disk == core.DiskStalled, c.raft && h.Disk == core.DiskFull:
		return hindersAll
	case slices.Contains(s.ownHealth().Unreachable, n) && len(s.fitterMembers(c)) == 0:
		return hindersAll
	case h.Demoted && (!c.raft || h.Disk == core.DiskSlow):
		return hindersSome
	}
	return hindersNot
}

// exclusion implements replica.Config.Exclusion.
func (s *Shard) exclusion(id core.StreamID, d core.DiskID) replica.Exclusion {
	if !s.condition.penalized {
		return replica.Included
	}
	c, n := s.copies[id], s.nodeOf(d)
	if id == core.CatalogStream {
		c = s.agreed
	}
	switch {
	case c == nil:
	case !c.raft && s.detector.Of(n).Disk == core.DiskStalled && !isInSync(c.def, d):
		return replica.Suspended
	case !c.raft && !isInSync(c.def, d) && !s.mayRejoin(c, n):
		return replica.Excluded // it may have all that is committed, and would refuse the next message
	case s.dispensable(c, n):
		return replica.Excluded
	}
	return replica.Included
}

func isInSync(st *core.Stream, d core.DiskID) bool {
	return slices.ContainsFunc(st.Members, func(m core.Member) bool { return m.Disk == d && m.InSync })
}

// dispensable reports whether the replica on a node holds the stream up, and enough better ones are
// in sync to do without it: the stream's minimum of replicas and of zones, and two if it is only slow.
func (s *Shard) dispensable(c *copyOf, n core.NodeID) bool {
	level := s.hindrance(c, n)
	if level == hindersNot {
		return false
	}
	var better []core.Member
	for _, m := range s.membersOf(c) {
		stays := m.Node == s.cfg.Self.Node || s.living(m.Node) && s.hindrance(c, m.Node) < level
		if m.InSync && m.Node != n && stays && !s.machine.IsWitness(m.Disk) {
			better = append(better, m)
		}
	}
	var policy core.Policy // the metadata has no minimum
	if c.def != nil {
		policy = c.def.Policy
	}
	least := max(1, policy.MinInSync)
	if c.def != nil && !s.living(n) {
		least = max(least, s.inSyncMinimum(c))
	}
	if level == hindersSome {
		least = max(2, least)
	}
	zones := core.CountZones(better, s.machine.Zone, func(core.Member) bool { return true })
	return len(better) >= least && zones >= policy.MinZones
}
