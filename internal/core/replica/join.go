package replica

import "trine/internal/core"

// Under steady load, a replica at a distant site never has everything that is committed: nearer
// replicas commit more while its answer travels. It must still be able to join.
//
// An in-sync set needs it to have everything, so the leader holds commits back for one round trip.
// A Raft learner may vote with less, so it only has to have what was committed a moment ago.

const (
	joinWithin = 400 * core.Millisecond // a replica this close to the leader is waited for, at most this long
	joinRetry  = 5 * core.Second        // after it failed to catch up in that time
)

// joining is the leader's wait for a replica that is about to enter the in-sync set.
type joining struct {
	active bool
	until  core.Time // while active, the deadline; otherwise the earliest next attempt
}

// beginJoin starts to wait for p, which has just reached the end of the log as of p.markAt.
func (c *following) beginJoin(p *peer) {
	if lag, before := c.now-p.markAt, p.markAt-p.caughtAt; lag < before*3/4 {
		return // p is still gaining on the leader, and writes would wait for the rest of its backlog
	}
	if !p.counts() && !c.unwanted(p) && p.state == flow && p.match >= c.start && c.now-p.markAt < joinWithin && c.now >= p.join.until {
		p.join = joining{active: true, until: c.now + joinWithin}
	}
}

// endJoin stops waiting for p if it counts anyway, or has run out of time.
func (c *following) endJoin(p *peer) {
	switch {
	case !p.join.active:
	case p.inSync || p.adding:
		p.join = joining{}
	case c.now >= p.join.until:
		p.join = joining{until: c.now + joinRetry}
	}
}

// recentCommits holds a Raft leader's committed index at its last two looks at the members, the older first.
type recentCommits [2]core.Index
