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

	announceAfter    = 10 * core.Millisecond // without activity
	announceInterval = 50 * core.Millisecond // the minimum for one stream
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
	awake, unannounced []*Replica
	announceAt         core.Time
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
// flush after each batch. priority, which may be nil, is ticked regardless of the limit.
func (s *Scheduler) Tick(limit int, priority *Replica, tick func(*local.Replica) (awake bool), flush func()) {
	all, kept, next, skipped := s.awake, 0, 0, priority != nil && priority.awake
	for s.awake = nil; next < len(all) && kept < limit; next++ {
		if next%tickBatch == tickBatch-1 {
			flush()
		}
		r := all[next]
		if skipped = skipped && r != priority; !r.Dropped && tick(r.Replica) {
			all[kept], kept = r, kept+1
		} else {
			r.awake = false
		}
	}
	if skipped {
		tick(priority.Replica)
	}
	if all = slices.Delete(all, kept, next); kept < len(all) { // those that were left out go first next time
		slices.Reverse(all[:kept])
		slices.Reverse(all[kept:])
		slices.Reverse(all)
	}
	s.awake = append(all, s.awake...)
}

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

func (s *Scheduler) announce() {
	s.unannounced = slices.DeleteFunc(s.unannounced, func(r *Replica) bool {
		if r.unannounced = r.Leads && r.Now() < max(r.ActiveAt+announceAfter, r.announcedAt+announceInterval); r.Leads && !r.unannounced {
			r.announcedAt = r.Now()
			r.Log.Announce(r.Now())
			r.Mark()
		}
		return !r.unannounced
	})
	s.scheduleAnnouncements()
}
