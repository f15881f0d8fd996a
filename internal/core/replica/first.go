package replica

import "trine/internal/core"

// A new group has its first leader by rule, from its making on: nobody asks for a vote, and
// nobody writes one.
//
//	all copies hold that they voted for      ──▶ nobody else can win that epoch, and after a
//	Config.First in epoch 1                      restart the rule says it again
//	the run of First that saw the making     ──▶ leads epoch 1, asleep until it is used
//	any other run of First                   ──▶ is elected in a later epoch, as anybody: what
//	                                             was sent in epoch 1 its disk may not have
//
// The rule is for a stream's first generation alone. Later ones begin with a log, whose
// longest copy must win.

const firstEpoch = 1

// voteByRule takes the vote that this copy gave by being made, unless its disk says more.
func (c *group) voteByRule() {
	if c.cfg.First == 0 || c.cfg.Floor > firstEpoch || c.tail.LastEpoch() > firstEpoch ||
		c.state.Term > firstEpoch || c.state.Vote != 0 {
		return
	}
	c.state.Term, c.state.Vote = firstEpoch, uint64(c.cfg.First)
	c.written = c.state
}

// leadByRule has a copy that was there when its group was made know its leader.
func (c *group) leadByRule() bool {
	if c.cfg.First == 0 || !c.cfg.Born || c.cfg.Floor > firstEpoch {
		return false
	}
	c.lead, c.leads, c.voters = c.cfg.First, c.cfg.First == c.cfg.Self, len(c.members.Voters)
	c.quiet, c.changed = true, true
	return true
}

// begin has raft lead the first epoch once there is something to do: it knows no other way
// than by votes. It is the leadership that there was, and what was confirmed of it stands.
func (c *group) begin() {
	inquiry, confirmed := c.inquiry, c.confirmed
	c.state = raftState{}
	c.build()
	c.stand()
	for _, v := range c.members.Voters {
		_ = c.node.Step(voteMessage(core.DiskID(v), firstEpoch))
	}
	for c.node.HasReady() {
		c.drain()
	}
	core.Assert(c.leads && c.epoch() == firstEpoch, "initial leader of a Raft group failed to become leader")
	c.inquiry, c.confirmed = inquiry, confirmed
}
