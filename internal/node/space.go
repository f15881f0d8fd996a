package node

import (
	"time"

	"trine/internal/core"
)

const (
	// flushGap is between the beginnings of two flushes, where nobody waits for the second alone. A
	// flush costs the same for one write and for many, and a rented disk allows only so many.
	flushGap = 2 * core.Millisecond
	// gapBytesMax is how much waits for the end of a gap at most.
	gapBytesMax = 32 << 10
	// vainMax is how many flushes at most follow each other without a gap before one is tried again.
	vainMax = 1023
)

// spacing decides how long patient writes wait for others, so that one flush serves them all. It
// learns whether any come: a client that publishes ten messages and waits for their confirms sends
// nothing meanwhile, and a gap would only delay it.
type spacing struct {
	flushed core.Time // when the last flush began
	came    core.Time // when a write was handed over last
	urgent  int       // of the writes that wait: somebody waits for each of these
	bytes   int       // of all that wait
	vain    int       // flushes without a gap after the next gap in which nothing comes
	skip    int       // flushes until the next gap
}

// adds takes that a write was handed over.
func (s *spacing) adds(now core.Time, w *core.Write) {
	s.came, s.bytes = now, s.bytes+sizeOf(w)
	if !w.Patient {
		s.urgent++
	}
}

// gap returns until when the writes that wait may wait for others; 0: there are none, or they may not.
func (s *spacing) gap(now core.Time, n int) core.Time {
	until := s.flushed + flushGap
	if n == 0 || s.bytes >= gapBytesMax || s.urgent > 0 || s.skip > 0 || now >= until {
		return 0
	}
	return until
}

// waited takes that a gap lasted to its end.
func (s *spacing) waited(now core.Time) {
	if now-s.came <= flushGap/2 {
		s.vain = 0
		return
	}
	s.vain = min(2*s.vain+1, vainMax)
	s.skip = s.vain
}

// flushes takes that a flush begins, of all that waits but left writes, which come next.
func (s *spacing) flushes(now core.Time, left int) {
	s.flushed, s.urgent, s.bytes, s.skip = now, left, 0, max(0, s.skip-1)
}

// inGap reports whether the queued writes would wait for others anyway. The flushing goroutine then has time to deliver
// the results of its last flush, which saves waking the loop and the writers of the connections.
func (r *road) inGap() bool {
	now := r.n.mono()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.rest != nil && r.spacing.gap(now, len(r.queue)) != 0
}

// space waits until the writes that wait are to be flushed.
func (r *road) space(timer *time.Timer) {
	for paused := false; ; paused = true {
		now := r.n.mono()
		r.mu.Lock()
		until := r.spacing.gap(now, len(r.queue))
		if end := r.spacing.flushed + flushGap; paused && len(r.queue) == 0 && r.streak.allowsInline() && now < end {
			until = end // a helper has flushed them; the next patient write then need not wake this goroutine
		}
		if r.closed {
			until = 0
		}
		if until == 0 && paused && now >= r.spacing.flushed+flushGap {
			r.spacing.waited(now)
		}
		r.spaced = until != 0
		r.mu.Unlock()
		if until == 0 {
			return
		}
		timer.Reset(time.Duration(until - now))
		select {
		case <-r.wake:
		case <-timer.C:
		}
	}
}
