package replica

import "trine/internal/core"

// A vote counts only once it is flushed, and a new campaign discards the votes of the one before. A member
// that has voted, for itself or for another, therefore gives the election time to finish. Otherwise a group
// that needs the vote of a slow disk would never elect a leader.

// ballotWait covers two flushes of a disk that is slow, but has not stalled.
const ballotWait = 2 * core.Second

// ballotOpen reports whether an election in which this member voted may still succeed, and began less than d ago.
func (c *group) ballotOpen(d core.Time) bool {
	if c.ballotEnds == 0 || c.now >= c.ballotEnds-ballotWait+d || c.lead != 0 {
		return false
	}
	return c.cfg.Failed == nil || !c.cfg.Failed(core.DiskID(c.state.Vote))
}

// noteVote takes Raft's new state before it replaces c.state.
func (c *group) noteVote(next raftState) {
	switch {
	case next.Vote == 0:
		c.ballotEnds = 0
	case next.Vote != c.state.Vote || next.Term != c.state.Term:
		c.ballotEnds = c.now + ballotWait
	}
}

// raiseEpoch makes a leader whose epoch is below Assignment.EpochMin stand for election above it. Its members vote at
// once, as they do in a leadership transfer.
func (c *group) raiseEpoch() {
	switch {
	case c.node == nil:
		c.build()
	case c.changing() || c.Yields():
		return // Raft would step down without campaigning, or the successor does it
	default:
		c.wake()
	}
	_ = c.node.Step(standMessage(c.cfg.Self, c.asg.EpochMin))
}
