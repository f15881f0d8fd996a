package replica

import (
	"slices"

	"trine/internal/core"
)

// A group without work stops its beats: the leader tells all members that they
// have everything, and they wait for no beat from then on; that its node lives the
// nodes' own beats say. Quiet for longer, a copy gives raft's state back. Woken it
// is a follower that knows no leader, and the last leader stands for election.
//
// A group also quiesces without a minority that has been declared failed. Otherwise, each group that has failed over
// would send heartbeats until the node returns. Its leader keeps the Raft state, and wakes the group at that time.

// maybeQuiet stops the leader's beats when all have everything for long enough.
func (c *group) maybeQuiet() {
	if c.now-c.busyAt < c.cfg.QuietAfter || c.nextChange() != 0 {
		return
	}
	last := c.tail.Last()
	all := c.committed == last && c.applied == last && c.disk.persisted == last &&
		len(c.disk.flying) == 0 && c.node.BasicStatus().LeadTransferee == 0 && !c.node.HasReady()
	if !all {
		return
	}
	var absent []core.DiskID
	c.eachPeer(func(p peerView) {
		switch {
		case p.disk == c.cfg.Self || p.match == last && p.active:
		case c.mayQuiesceWithout(p.disk):
			absent = append(absent, p.disk)
		default:
			all = false
		}
	})
	if !all || len(absent) > 0 && (2*len(absent) >= len(c.members.Voters) || c.voters > len(c.members.Voters)-len(absent)) {
		return // the last condition waits until Status no longer counts them
	}
	c.quiet, c.absent = true, absent
	if len(absent) == 0 {
		c.quiescedAt = last
	}
	c.eachPeer(func(p peerView) {
		if p.disk != c.cfg.Self && !slices.Contains(absent, p.disk) {
			c.post(c.quietMessage(p.disk), 0)
		}
	})
}

func (c *group) mayQuiesceWithout(d core.DiskID) bool {
	return c.cfg.Stream != core.CatalogStream && len(c.asg.Witnesses) == 0 && c.cfg.Failed != nil && c.cfg.Failed(d)
}

func (c *group) absentReturned() bool {
	return slices.ContainsFunc(c.absent, func(d core.DiskID) bool { return !c.cfg.Failed(d) })
}

// quietMessage returns a RepQuiet. Its Hint is the number of members that may lack entries.
func (c *group) quietMessage(to core.DiskID) *core.Replicate {
	return &core.Replicate{Type: core.RepQuiet, From: c.cfg.Self, To: to, Epoch: c.epoch(), Index: c.tail.Last(),
		LogEpoch: c.tail.LastEpoch(), Commit: c.committed, Hint: core.Index(len(c.absent))}
}

// RepeatQuiet implements Copy.
func (c *group) RepeatQuiet(to core.DiskID) {
	if c.leads && c.quiet && len(c.absent) == 0 && isMember(c.members, uint64(to)) {
		c.post(c.quietMessage(to), 0)
	}
}

// RepeatQuiet implements Copy.
func (c *following) RepeatQuiet(core.DiskID) {}

// resumeQuiet returns a dormant replica to the state in which it slept before a restart, if it has the leader's whole log.
func (c *group) resumeQuiet(m *core.Replicate) {
	if c.doubtful || c.cfg.Witness || m.Epoch != c.epoch() || m.Index != c.tail.Last() || m.LogEpoch != c.tail.LastEpoch() ||
		m.Commit != m.Index {
		return
	}
	c.lead, c.quiet, c.changed = m.From, true, true
	c.committed, c.state.Commit = m.Commit, uint64(m.Commit)
}

// hush takes RepQuiet: this copy goes quiet too if it has everything, and else
// stays awake, which wakes its leader soon. Reject says: no member any more.
func (c *group) hush(m *core.Replicate) {
	if m.Reject {
		if m.Epoch >= c.epoch() && !c.leads {
			c.removed, c.changed = true, true
		}
		return
	}
	if c.node == nil && !c.quiet {
		c.resumeQuiet(m)
	}
	if c.node == nil || c.leads || m.Epoch != c.epoch() {
		return
	}
	if m.Index != c.tail.Last() || m.LogEpoch != c.tail.LastEpoch() ||
		m.Index != c.disk.persisted || c.lead != m.From || c.node.HasReady() {
		return
	}
	if c.committed < m.Commit {
		_ = c.node.Step(beatMessage(m.From, m.Epoch, m.Commit))
	}
	c.quiet, c.busyAt = true, c.now-c.cfg.QuietAfter
	if m.Hint == 0 {
		c.quiescedAt = m.Index
	}
}

func (c *group) Remind(now core.Time) {
	if c.now = max(c.now, now); c.leads {
		c.wake()
	}
}

// wake undoes quiet and sleep.
func (c *group) wake() {
	if c.node == nil {
		own := c.leads
		if own && c.tail.Last() == 0 { // who was elected has an entry that says so
			c.begin()
			return
		}
		if c.build(); own {
			c.stand()
		}
	}
	if !c.quiet {
		return
	}
	c.quiet, c.busyAt = false, c.now
	if c.leads {
		c.excuse()
		for range beatTicks {
			c.tickRaft()
		}
	}
	c.absent = nil
}

// excuse has a leader take all members as heard of: nobody was asked, so nobody's silence
// counts.
func (c *group) excuse() {
	c.eachPeer(func(p peerView) {
		if p.disk != c.cfg.Self && !slices.Contains(c.absent, p.disk) {
			_ = c.node.Step(aliveMessage(p.disk, c.epoch()))
		}
	})
}

// sleep gives raft's state back, keeping what build needs.
func (c *group) sleep() {
	if c.node.HasReady() || len(c.sends) > 0 || len(c.waits) > 0 || len(c.disk.flying) > 0 ||
		c.applied != c.committed || c.stateChanged() || c.disk.pending(&c.tail) {
		return
	}
	c.node, c.views, c.staged, c.waits, c.accounts = nil, nil, nil, nil, nil
	c.sends, c.sizes, c.owed, c.lastSends = nil, nil, nil, nil
}

// stand has a copy whose members know it as their leader ask for their votes, as
// after a transfer to itself: no lease stands against it.
func (c *group) stand() {
	_ = c.node.Step(standMessage(c.cfg.Self, c.epoch()))
}
