package shard

import (
	"slices"

	"trine/internal/core"
)

// A beat looks at nobody who rests, so that idle streams cost nothing but memory:
//
//	work ──▶ awake, looked at by every beat
//	           │ nothing to wait for but time ──▶ dozes: one timer, then awake again
//	           └ nothing to wait for ───────────▶ rests until there is work

// idleCheckpoint is how long a copy rests before its tail is given back to the disk.
const idleCheckpoint = 5 * core.Second

const (
	// tickBatch is how many replicas are ticked before their results are processed, while they are in the CPU's cache.
	tickBatch = 128
	// ticksMax limits the replicas that a node ticks in one heartbeat. If more are awake, they take turns, so their
	// Raft timers run slower. Otherwise the ticks would delay the node's heartbeats, and the resulting failover would
	// wake even more replicas.
	ticksMax = 5000
)

// rouse has every beat look at a copy until it rests.
func (s *Shard) rouse(c *copyOf) {
	if !c.awake {
		c.awake = true
		owner := s.of(c.id)
		owner.awake = append(owner.awake, c)
	}
}

// tickCopies gives the copies that are awake their time, and lets those that have
// rested give their tails back.
func (s *Shard) tickCopies() {
	cs := s.awake
	s.awake = nil
	kept, next := 0, 0
	metadataWaits := s.index == Control && s.agreed.awake
	for limit := ticksMax / max(1, len(s.shards)-1); next < len(cs) && kept < limit; next++ {
		if next%tickBatch == tickBatch-1 {
			s.control().finish()
		}
		c := cs[next]
		metadataWaits = metadataWaits && c != s.agreed
		if s.hosts(c) && s.tickCopy(c) {
			cs[kept] = c
			kept++
		} else {
			c.awake = false
		}
	}
	if metadataWaits {
		s.tickCopy(s.agreed)
	}
	cs = slices.Delete(cs, kept, next)
	if kept < len(cs) { // Those that were left out go first in the next heartbeat.
		slices.Reverse(cs[:kept])
		slices.Reverse(cs[kept:])
		slices.Reverse(cs)
	}
	s.awake = append(cs, s.awake...)
}

// tickCopy says whether the next beat shall look at the copy again.
func (s *Shard) tickCopy(c *copyOf) bool {
	if len(c.acks) > 0 {
		s.expireAcks(c)
	}
	st := c.rep.Status()
	if c.mustKeepEpoch() {
		st.TickAt = 0 // the tick of a quiet group frees its Raft state
	}
	if c.dormant {
		st.Quiet = true
	}
	if st.Due(s.now.Mono) {
		c.rep.Tick(s.now.Mono)
		s.mark(c)
	}
	missing := s.missesVoters(c)
	if missing {
		s.wishVoters(c)
	}
	if c.def != nil && c.leads && (c.def.Changing || c.rolePending) {
		s.mark(c) // the change may wait for what no message says
		return true
	}
	checkpointAt := core.Time(0)
	if c.done > c.checkpoint && c.done == st.Last && !c.making {
		if checkpointAt = c.lastWork + idleCheckpoint; s.now.Mono > checkpointAt {
			s.makeCheckpoint(c)
		}
	}
	if c.hurt {
		s.tendHeal(c)
	}
	backfills := c.def != nil && s.tendBackfill(c)
	if !st.Quiet || missing || backfills || len(c.acks) > 0 || c.hurt && len(s.membersOf(c)) > 1 {
		return true
	}
	if s.doze(c, checkpointAt) || s.doze(c, st.TickAt) {
		return true
	}
	if c.done == c.checkpoint {
		c.rests()
	}
	return false
}

// mustKeepEpoch reports whether c leads a Raft queue whose messages a consumer could return. A leader that has freed its
// Raft state resumes in a new epoch. That would discard the return that wakes it, with its count and its retry delay.
func (c *copyOf) mustKeepEpoch() bool {
	if !c.raft || !c.leads || c.q == nil || !c.writable() {
		return false
	}
	messages, _ := c.q.Live()
	return messages > 0
}

// rests lets go of the memory that work left behind.
func (c *copyOf) rests() {
	if len(c.acks) == 0 {
		c.acks = nil
	}
	if c.mem.Producers() <= 16 { // more are not worth copying again
		c.ahead = nil
	}
	if c.q != nil {
		c.q.Rest()
	}
	if l := c.lender; l != nil && len(l.out) == 0 {
		l.out, l.readers, l.loaded, l.positions, l.unread = nil, nil, nil, nil, 0
		if len(l.tries) == 0 {
			l.tries = nil // a map keeps the room that it had
		}
	}
}

// doze has the copy awake again at a time; it says true where that has come already.
func (s *Shard) doze(c *copyOf, at core.Time) bool {
	if at == 0 {
		return false
	}
	if at <= s.now.Mono {
		return true
	}
	if c.dozes != 0 && c.dozes <= at {
		return false // it is looked at before
	}
	c.dozes = at
	s.timers.Add(at, func() {
		if c.dozes == at {
			c.dozes = 0
			s.rouse(c)
		}
	})
	return false
}

// missesVoters says whether the catalog is to be told of copies of a group that vote.
func (s *Shard) missesVoters(c *copyOf) bool {
	if !c.raft || !c.leads {
		return false
	}
	for _, m := range s.votersOf(c) {
		if !m.InSync {
			return true
		}
	}
	return false
}

// withhold remembers a copy that would answer or lend if this node had its lease.
func (s *Shard) withhold(c *copyOf) {
	if !c.withheld {
		c.withheld = true
		owner := s.of(c.id)
		owner.withheld = append(owner.withheld, c)
	}
}

// stray takes that who leads a target's stream must be learnt.
func (s *Shard) stray(t *target) {
	t.stale = true
	s.pend(t)
}

// pend has every beat look at a target until nothing of it is under way.
func (s *Shard) pend(t *target) {
	if !t.pending {
		core.Assert(s.of(t.id) == s, "a shard used the outbox of a stream that it does not own")
		t.pending = true
		s.pending = append(s.pending, t)
	}
}

// retryTargets keeps those trying that have work and no leader.
func (s *Shard) retryTargets() {
	ts := s.pending
	s.pending, s.unasked = nil, 0
	keep := ts[:0]
	for _, t := range ts {
		if s.targets[t.id] != t {
			t.pending = false
			continue
		}
		s.overdue(t)
		work := len(t.flights) > 0 || len(t.settles) > 0 || len(t.detaches) > 0
		if t.stale && (work || len(t.holdings) > 0) {
			s.retarget(t)
		}
		if t.pending = work || t.missed || t.stale && len(t.holdings) > 0; t.pending {
			keep = append(keep, t)
		}
	}
	clear(ts[len(keep):])
	s.pending = append(keep, s.pending...)
}
