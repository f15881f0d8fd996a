package quiesce

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/step"
)

const (
	// tickBatch is how many replicas are ticked before their results are processed, while they are in the CPU's cache.
	tickBatch = 128
	// TicksMax limits the replicas that a node ticks in one heartbeat and that stay awake. If there are more, they take turns. Otherwise the
	// ticks would delay the node's heartbeats, and the resulting failover would wake even more replicas.
	TicksMax = 5000
	tickCost = 4 // in units of the step's budget

	announceAfter    = 10 * core.Millisecond // without activity
	announceInterval = 50 * core.Millisecond // the minimum for one stream
	announceCost     = 2                     // in units of the step's budget
)

// Replica is a replica with the state of this package.
type Replica struct {
	*local.Replica
	ActiveAt core.Time // when its log last had writes or messages

	wakeAt, announcedAt core.Time
	committed           core.Index // as of the last call of Active
	awake, unannounced  bool
}

// Scheduler serves the replicas of one shard.
type Scheduler struct {
	Loop               *step.Loop
	Control            *step.Loop // continues the ticks that exceed the budget of a step
	awake, unannounced []*Replica
	announceAt         core.Time
	round              round
}

// round is what remains of the ticks of one heartbeat.
type round struct {
	left, limit int      // replicas to visit, and how many of them may stay awake
	ticked      *Replica // ahead of its turn
	postponed   bool
}

// Wake makes each heartbeat tick a replica until it is idle.
func (s *Scheduler) Wake(r *Replica) {
	if !r.awake {
		r.awake, s.awake = true, append(s.awake, r)
	}
}

// WakeAt calls Wake at a time, unless that is 0. If the time has come, it reports true instead.
func (s *Scheduler) WakeAt(r *Replica, at core.Time) (due bool) {
	if at > r.Now() {
		s.Loop.Timers.Soonest(&r.wakeAt, at, func() { s.Wake(r) })
	}
	return at != 0 && at <= r.Now()
}

// Tick calls tick for the replicas that are awake, until limit of them have reported that they stay awake. It calls
// flush after each batch. What exceeds the step's budget follows in later control steps, which also spreads the heartbeats
// of many Raft groups over time. priority, which may be nil, is ticked at once in any case.
func (s *Scheduler) Tick(limit int, priority *Replica, tick func(*local.Replica) (awake bool), flush func()) {
	s.round = round{left: len(s.awake), limit: limit, postponed: s.round.postponed}
	s.advance(priority, tick, flush)
}

func (s *Scheduler) advance(priority *Replica, tick func(*local.Replica) (awake bool), flush func()) {
	x := &s.round
	all, kept, next, skipped := s.awake, 0, 0, priority != nil && priority.awake
	for s.awake = nil; next < x.left && kept < x.limit && s.Loop.Budget() > 0; next++ {
		if s.Loop.Spend(tickCost); next%tickBatch == tickBatch-1 {
			flush()
		}
		r := all[next]
		if skipped = skipped && r != priority; r == x.ticked || !r.Dropped && tick(r.Replica) {
			all[kept], kept = r, kept+1
		} else {
			r.awake = false
		}
	}
	if skipped {
		x.ticked = priority
		tick(priority.Replica)
	}
	if next == len(all) {
		s.awake = append(slices.Delete(all, kept, next), s.awake...)
	} else { // those that were left out go first next time
		s.awake = append(append(all[next:], all[:kept]...), s.awake...)
		clear(all[:next])
	}
	if x.left, x.limit = x.left-next, x.limit-kept; x.left > 0 && x.limit > 0 && !x.postponed {
		x.postponed = true
		s.Control.Continue(func() {
			x.postponed = false
			s.advance(nil, tick, flush)
		})
	}
}

// Behind reports whether some replicas have not had their tick since the last call of Tick.
func (s *Scheduler) Behind() bool { return s.round.left > 0 }

// Active records that a replica's log has had work, and which index it has committed.
func (s *Scheduler) Active(r *Replica, committed core.Index) {
	if r.ActiveAt = r.Now(); !r.Leads || committed <= r.committed {
		return
	}
	if r.committed = committed; !r.unannounced && r.Def != nil && len(r.Def.Members) != 1 { // the metadata announces it at once
		r.unannounced, s.unannounced = true, append(s.unannounced, r)
		s.scheduleAnnouncements()
	}
}

func (s *Scheduler) scheduleAnnouncements() {
	if len(s.unannounced) > 0 && s.announceAt == 0 {
		s.Loop.Timers.Soonest(&s.announceAt, s.Loop.Now.Mono+announceAfter, s.announce)
	}
}

// announce lets idle leaders send their commit index to the followers. After a failover, thousands can become idle at
// once, so those that exceed the budget of a step wait for the next call.
func (s *Scheduler) announce() {
	budget := s.Loop.FullBudget()
	s.unannounced = slices.DeleteFunc(s.unannounced, func(r *Replica) bool {
		if budget <= 0 {
			return false
		}
		if r.unannounced = r.Leads && r.Now() < max(r.ActiveAt+announceAfter, r.announcedAt+announceInterval); r.Leads && !r.unannounced {
			budget -= announceCost
			r.announcedAt = r.Now()
			r.Log.Announce(r.Now())
			r.Mark()
		}
		return !r.unannounced
	})
	s.scheduleAnnouncements()
}
