package shard

import (
	"trine/internal/core"
	"trine/internal/core/record"
)

// A leader slows the producers of a tiered stream by delaying their acknowledgments. Every front end stops reading from
// a connection that has too many unacknowledged bytes, so this works for all protocols and causes no errors. Package
// service/tier computes the limit (core.WriteLimit).

const (
	// throttleTick is how often delayed acknowledgments are examined.
	throttleTick = 20 * core.Millisecond
	// provisionalLimit is how long a new leader applies the local retention as its limit, until it gets the real one.
	provisionalLimit = 2 * core.Second
)

// throttle is the state of a core.WriteLimit. Positions count the bytes that were appended since its creation.
type throttle struct {
	written  float64 // the position of the log's end
	allowed  float64 // appends up to this position may be acknowledged
	rate     int64
	delayMax core.Time // 0 if writes are unlimited

	advanced core.Time // when the rate was last added to allowed
	expires  core.Time // of a provisional limit, or 0
	ticking  bool
	delayed  bool // an acknowledgment has waited since the last limit arrived
}

// advance applies the rate. Time in which nothing waits earns no allowance.
func (t *throttle) advance(now core.Time) {
	if t.expires != 0 && now >= t.expires {
		t.delayMax = 0
	}
	if t.allowed < t.written {
		t.allowed = min(t.written, t.allowed+float64(t.rate)*float64(now-t.advanced)/float64(core.Second))
	}
	t.advanced = now
}

// limitWrites replaces the limit of a stream that this node leads. It reports whether the previous one delayed an append.
func (s *Shard) limitWrites(l *core.WriteLimit) (delayed bool) {
	c := s.copies[l.Stream]
	if c == nil || !c.leads {
		return false
	}
	if c.throttle == nil {
		c.throttle = &throttle{}
	}
	t := c.throttle
	t.advance(s.now.Mono)
	t.allowed = max(min(t.allowed, t.written), t.written+float64(l.Burst))
	t.rate, t.delayMax, t.expires = l.Rate, l.DelayMax, 0
	delayed, t.delayed = t.delayed, false
	return delayed
}

// chargeThrottle counts a batch that a leader has appended.
func (s *Shard) chargeThrottle(c *copyOf, h *record.Header) {
	if c.throttle == nil {
		tier := &c.def.Keep.Tier
		if !tier.Upload || tier.LocalBytes == 0 {
			return
		}
		c.throttle = &throttle{allowed: float64(max(tier.LocalBytes, 2*tieredSegmentMin)), delayMax: provisionalLimit,
			expires: s.now.Mono + provisionalLimit}
	}
	c.throttle.advance(s.now.Mono)
	c.throttle.written += float64(h.Size())
}

// enqueue places an acknowledgment behind all earlier ones, and reports whether it must wait.
func (t *throttle) enqueue(a *ack, now core.Time) bool {
	if t == nil || t.delayMax == 0 {
		return false
	}
	until := a.until
	if f := a.who.flight; f != nil {
		until = min(until, f.until)
	}
	a.position, a.delayEnd = t.written, now+min(t.delayMax, (until-now)/2)
	return a.position > t.allowed
}

// allowedPosition returns the position up to which appends may be acknowledged now. If some must wait, it schedules the
// next attempt.
func (s *Shard) allowedPosition(c *copyOf) float64 {
	t := c.throttle
	if t == nil {
		return 0
	}
	// The end of the leadership would turn a delayed acknowledgment into an error.
	if t.advance(s.now.Mono); t.delayMax == 0 || c.yielding != nil || c.sealing != nil {
		t.allowed = max(t.allowed, t.written)
	}
	for i := range c.acks {
		if a := &c.acks[i]; s.now.Mono >= a.delayEnd {
			t.allowed = max(t.allowed, a.position)
		}
	}
	if t.allowed >= t.written {
		return t.allowed
	}
	if t.delayed = true; !t.ticking {
		t.ticking = true
		s.timers.Add(s.now.Mono+throttleTick, func() {
			if t.ticking = false; s.hosts(c) {
				s.mark(c)
			}
		})
	}
	return t.allowed
}
