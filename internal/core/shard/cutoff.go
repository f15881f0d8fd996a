package shard

import (
	"slices"

	"trine/internal/core"
)

// A leader can be cut off from its followers while it still reaches a majority of the metadata voters. No node declares
// it failed, and it cannot do without the followers if that would leave fewer replicas than the stream's minimum. It
// therefore passes the leadership to a follower that it cannot reach. An in-sync follower has every committed entry,
// so this loses no more than a failover. Raft groups need no such rule, because their followers hold an election.

// cutOffSuccessor returns the unreachable follower that should lead instead of this replica, or 0.
//
// The successor may be cut off as well. Each replica therefore gives way only once for the same broken links, and to
// the next member in order, so that the leadership visits every candidate and then stays.
func (s *Shard) cutOffSuccessor(c *copyOf) core.DiskID {
	unreachable, policy := s.ownHealth().Unreachable, c.def.Policy
	if len(unreachable) == 0 || c.raft || c.def.Changing || policy.Election == core.ElectNone ||
		c.gaveWayIn == s.condition.cutEpoch || s.now.Mono < s.condition.settledAt {
		return 0
	}
	if s.meetsMinimum(c, s.inSyncMinimum(c), func(m core.Member) bool { return s.living(m.Node) }) {
		return 0
	}
	members := c.def.Members
	self := slices.IndexFunc(members, func(m core.Member) bool { return m.Disk == s.cfg.Self.Disk })
	for i := 1; i < len(members); i++ {
		next := members[(self+i)%len(members)]
		mayFollow := func(m core.Member) bool {
			return slices.Contains(unreachable, m.Node) ||
				s.living(m.Node) && !slices.Contains(s.detector.Of(m.Node).Unreachable, next.Node)
		}
		eligible := next.InSync && s.stands(next.Disk) && !s.isDraining(next.Node)
		if eligible && slices.Contains(unreachable, next.Node) && s.meetsMinimum(c, policy.MinInSync, mayFollow) {
			return next.Disk
		}
	}
	return 0
}

// giveWay transfers the leadership without waiting for the successor to receive anything more.
func (s *Shard) giveWay(c *copyOf, to core.DiskID) {
	c.yielding, c.gaveWayIn = &yielding{to: to, through: s.matchOf(c, to)}, s.condition.cutEpoch
	c.rep.Yield(s.now.Mono, to)
	s.askYield(c, c.yielding)
}

// inSyncMinimum returns how many in-sync replicas a leader must keep, or else give way. A leader with failing links is
// likely to be declared failed next, and nothing could replace it if it were the only one. It therefore keeps a
// follower, unless giving way could lose acknowledged entries or has not helped.
func (s *Shard) inSyncMinimum(c *copyOf) int {
	policy := c.def.Policy
	failed := c.gaveWayIn == s.condition.cutEpoch && c.yielding == nil
	if !c.raft && !c.def.Changing && policy.Election != core.ElectNone && policy.Commit != core.CommitLeader &&
		c.ackedEarly <= c.done && !failed && s.detector.LinksFailing(s.now.Mono) {
		return max(policy.MinInSync, 2)
	}
	return policy.MinInSync
}

// meetsMinimum reports whether the selected members are at least so many replicas, in as many zones as the stream requires.
func (s *Shard) meetsMinimum(c *copyOf, replicas int, selected func(core.Member) bool) bool {
	count, policy := 0, c.def.Policy
	for _, m := range c.def.Members {
		if selected(m) {
			count++
		}
	}
	return count >= min(replicas, policy.Copies) && core.CountZones(c.def.Members, s.machine.Zone, selected) >= policy.MinZones
}
