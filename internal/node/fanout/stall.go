package fanout

import (
	"cmp"
	"slices"
	"time"

	"trine/internal/core"
)

const (
	tickInterval   = 50 * time.Millisecond
	expireInterval = 250 * core.Millisecond

	// A stream is stalled after this time without a result.
	stallDelay       = 200 * core.Millisecond
	stallDelayPerMiB = 20 * core.Millisecond

	// stalledWindows limits the copies of stalled streams, because all streams seem stalled on a slow node. Further streams
	// keep their room in the window.
	stalledWindows = 24

	defaultTimeout = 30 * core.Second // see core.Append.WaitMax
	attemptMin     = core.Second      // the timeout of an append that starts just before its deadline
)

// blocked reports whether a destination must wait for its stalled streams. A single one may have a cause of its own.
func (w *Window) blocked(d *destination) bool {
	return d.stalled.streams > 1 && d.stalled.bytes >= w.cfg.Bytes
}

// mayStall reports whether a stream may leave its room to others. The first one may, however large its copy is.
func (w *Window) mayStall(s *stream) bool {
	stalled := int(w.copied.Load()) - w.activeBytes
	return stalled == 0 || stalled+s.bytes <= stalledWindows*w.cfg.Bytes
}

func (a *waitingAppend) timeout() core.Time { return cmp.Or(a.WaitMax, defaultTimeout) }

// deadline returns when an append times out, unless there is further progress.
func (s *stream) deadline(a *waitingAppend) core.Time {
	from := a.queuedAt
	switch {
	case s.timedOut:
	case s.stalled:
		from = max(from, s.since)
	default:
		from = max(from, s.destination.progressAt)
	}
	return from + a.timeout()
}

// scheduleTick starts the timer while there are streams. The caller holds mu.
func (w *Window) scheduleTick() {
	if !w.ticking && len(w.streams) > 0 && !w.cfg.Stopped() {
		w.ticking = true
		time.AfterFunc(tickInterval, w.tick)
	}
}

// tick follows changes of leaders, detects stalls, reports timeouts, and forgets idle streams.
func (w *Window) tick() {
	var expired []core.Append
	w.mu.Lock()
	now := w.cfg.Now()
	for id, s := range w.streams {
		if s.pending == 0 && s.bytes == 0 {
			s.count(-1)
			delete(w.streams, id)
			continue
		}
		if key := w.keyOf(id); key != s.destination.key {
			d := w.destinationOf(key)
			d.progressAt = max(d.progressAt, s.destination.progressAt)
			s.set(d, s.bytes, s.stalled)
		}
		overdue := s.bytes > 0 && now-s.since >= stallDelay+core.Time(s.bytes>>20)*stallDelayPerMiB
		if overdue && !s.stalled && w.mayStall(s) {
			s.set(s.destination, s.bytes, true)
		}
		expired = s.expire(now, expired)
	}
	w.destinations = slices.DeleteFunc(w.destinations, func(d *destination) bool { return d.streams == 0 })
	if len(w.streams) == 0 {
		w.streams = nil // a map never shrinks
	}
	w.ticking = false
	w.wake()
	w.scheduleTick()
	w.mu.Unlock()
	if len(expired) > 0 {
		w.cfg.OnLoop(func() { reportTimeouts(expired) })
	}
}

// expire moves the appends that have timed out to expired.
func (s *stream) expire(now core.Time, expired []core.Append) []core.Append {
	if len(s.waiting) == 0 || now < s.expireAt {
		return expired
	}
	s.expireAt = now + expireInterval
	unavailable := s.stalled || s.window.blocked(s.destination) // otherwise, its turn may come soon
	s.waiting = slices.DeleteFunc(s.waiting, func(a waitingAppend) bool {
		if now < s.deadline(&a) || !unavailable && now < a.queuedAt+defaultTimeout {
			return false
		}
		expired = append(expired, a.Append)
		s.addPending(-1)
		return true
	})
	s.update()
	return expired
}

func reportTimeouts(appends []core.Append) {
	for i := range appends {
		if a := &appends[i]; a.To != nil {
			a.To.Appended(a.Token, core.Appended{}, core.Fail("append", core.Unknown, "timed out waiting for the leader to acknowledge earlier writes"))
		}
	}
}
