package shard

import (
	"slices"

	"trine/internal/core"
)

// A copy under Raft that the catalog does not want any more still votes: without it the copies that
// stay may be no majority, and could not even agree that it goes. So it stays until its group has
// removed it. It hears of that by asking the leader for a vote, who says so to every disk that is not a member.
// Its own log is not enough: a leader that restarts before it has stored the commit needs the vote again.

// releaseAsk is between two questions.
const releaseAsk = core.Second

// stays says whether a copy that is not wanted any more is kept for now.
func (s *Shard) stays(c *copyOf, st *core.Stream) bool {
	if st == nil || !c.raft || st.Gen != c.gen || c.rep.Tail().Last() == 0 || c.rep.Status().Released {
		return false
	}
	if !c.released {
		c.released = true
		s.timers.Add(s.now.Mono+releaseAsk, func() { s.askRelease(c) })
	}
	return true
}

// askRelease asks the leader whether the copy may go.
func (s *Shard) askRelease(c *copyOf) {
	if !s.hosts(c) || s.mine(c.def) {
		c.released = false // it is wanted again
		return
	}
	if v := s.views[c.id]; v != nil && v.Leader != 0 && v.Leader != s.cfg.Self.Node {
		st := c.rep.Status()
		last, _ := c.rep.Tail().EpochAt(st.Last)
		s.send(v.Leader, &core.Replicate{Stream: c.id, Gen: c.gen, Type: core.RepPreVote, From: s.cfg.Self.Disk,
			To: s.diskOf(v.Leader), Epoch: st.Epoch + 1, Index: st.Last, LogEpoch: last})
	}
	s.timers.Add(s.now.Mono+releaseAsk, func() { s.askRelease(c) })
}

// asksRelease says whether m asks this leader for a vote that nobody is to have: its disk is not
// wanted in the group. It is told so once it is no member.
func (s *Shard) asksRelease(c *copyOf, m *core.Replicate) bool {
	return c.leads && c.def != nil && m.From != c.def.Witness.Disk &&
		!slices.ContainsFunc(c.def.Members, func(o core.Member) bool { return o.Disk == m.From })
}

// dropReleased ends a copy that is not wanted and that its group has removed.
func (s *Shard) dropReleased(c *copyOf) {
	if c.released && s.member && c.rep.Status().Released && !s.mine(c.def) {
		s.dropCopy(c)
	}
}
