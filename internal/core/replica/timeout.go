package replica

// Raft's election timeout is fixed at electionTicks when a group starts. The functions here extend it to the
// cluster's failure timeout, which can change at any time.

// timeoutTicks returns the failure timeout in ticks.
func (c *group) timeoutTicks() int {
	if c.cfg.FailureTimeout == nil {
		return electionTicks
	}
	return max(int((c.cfg.FailureTimeout()+TickEvery-1)/TickEvery), electionTicks)
}

// tickRaft advances Raft's clock.
func (c *group) tickRaft() {
	switch ticks := c.timeoutTicks(); {
	case c.ballotOpen(ballotWait - electionTicks*TickEvery), c.abstains():
		return
	case ticks == electionTicks:
	case c.leads:
		c.awaitQuorum(ticks)
	case c.lead != 0:
		// A follower's clock starts only when the leader has been silent for the additional time.
		if c.silent++; c.silent <= ticks-electionTicks {
			return
		}
	}
	c.node.Tick()
}

// awaitQuorum keeps a leader in office until it has heard no majority for the given number of ticks. Raft
// checks every electionTicks which members have answered, and then marks all of them as silent again.
func (c *group) awaitQuorum(ticks int) {
	heard := 0
	c.eachPeer(func(p peerView) {
		if !p.learner && (p.active || p.disk == c.cfg.Self) {
			heard++
		}
	})
	if heard > len(c.members.Voters)/2 {
		c.silent = 0
	} else if c.silent++; c.silent%electionTicks == 0 && c.silent < ticks {
		c.excuse() // The check is due with this tick.
	}
}
