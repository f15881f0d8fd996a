package shard

import "trine/internal/core"

// A queue's checkpoint normally tells the disk which messages are settled, so that it can free their space. While a
// backup or a link may still read them, that notice is deferred.

// After a restart, a queue that takes this many more bytes than its messages repeats the notice, after this delay.
const (
	restartReclaimBytes = 1 << 20
	restartReclaimDelay = core.Minute
)

// retention is what links have requested with core.ProgressAsk.Retain.
type retention struct {
	duration, until core.Time
}

func (r *retention) request(now, duration core.Time) {
	if duration > 0 && now+duration >= r.until {
		r.duration, r.until = duration, now+duration
	}
}

// deferredReclaim is a notice for the disk, and the time at which it was taken.
type deferredReclaim struct {
	core.Reclaim
	takenAt core.Time
}

// reclaimableAt returns when the messages that were settled at a time may be freed, as far as is known now.
func (s *Shard) reclaimableAt(settledAt core.Time) core.Time {
	return max(s.keepsUntil, min(s.retention.until, settledAt+s.retention.duration))
}

// reclaimOrDefer returns the notice for a checkpoint of a queue, or nil if it is deferred.
func (s *Shard) reclaimOrDefer(c *copyOf) *core.Reclaim {
	r := c.q.Reclaim(c.next)
	if due := s.reclaimableAt(s.now.Mono); due > s.now.Mono {
		s.deferReclaim(c, r, due)
		return nil
	}
	c.reclaims = nil
	return &r
}

// reclaimAfterRestart makes up for a notice that the previous process may have deferred.
func (s *Shard) reclaimAfterRestart(c *copyOf, stored int64) {
	if c.q == nil || c.checkpoint == 0 {
		return
	}
	if _, live := c.q.Live(); stored-live > restartReclaimBytes {
		s.deferReclaim(c, c.q.Reclaim(c.next), s.now.Mono+restartReclaimDelay)
	}
}

// deferReclaim keeps the oldest and the newest notice, so space is freed after at most twice the retention.
func (s *Shard) deferReclaim(c *copyOf, r core.Reclaim, due core.Time) {
	c.reclaims = append(c.reclaims[:min(len(c.reclaims), 1)], deferredReclaim{r, s.now.Mono})
	if len(c.reclaims) == 1 {
		s.scheduleReclaim(c, due)
	}
}

// scheduleReclaim sets the timer for the oldest notice.
func (s *Shard) scheduleReclaim(c *copyOf, due core.Time) {
	takenAt := c.reclaims[0].takenAt
	s.timers.Add(due, func() {
		if s.hosts(c) && len(c.reclaims) > 0 && c.reclaims[0].takenAt == takenAt {
			s.reclaimIfDue(c)
		}
	})
}

func (s *Shard) reclaimIfDue(c *copyOf) {
	oldest := c.reclaims[0]
	if due := s.reclaimableAt(oldest.takenAt); due > s.now.Mono || c.filling != nil || c.healing != nil {
		s.scheduleReclaim(c, max(due, s.now.Mono+core.Second))
		return
	}
	s.submit(writeRef{c: c, write: core.Write{Stream: c.id, Road: c.road, Reclaim: &oldest.Reclaim}})
	if c.reclaims = c.reclaims[1:]; len(c.reclaims) == 0 {
		c.reclaims = nil
		return
	}
	s.reclaimIfDue(c)
}
