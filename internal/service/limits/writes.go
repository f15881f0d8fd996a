package limits

import (
	"sync"

	"trine/internal/core"
)

const (
	// PauseMax is the longest time for which a connection is not read. It is below the timeouts of default clients.
	PauseMax = 10 * core.Second

	burst   = core.Second      // an idle tenant may send this much of its rate at once
	debtMax = 60 * core.Second // a flood slows a tenant for at most this long after its end

	// overdraftFactor is the multiple of MaxBytes up to which messages without an acknowledgment are still stored.
	overdraftFactor = 2

	minuteMs = 60_000
)

// rule has the limits for the writes to one stream, from all its tenants.
type rule struct {
	counted   bool  // a tenant has MaxBytes
	full      error // a tenant has reached MaxBytes
	overdrawn bool  // a tenant has exceeded MaxBytes by overdraftFactor
	meters    []*meter
}

// meter enforces a tenant's MaxPublishRate on one node.
type meter struct {
	rate    int64 // in bytes per second
	refusal error

	mu      sync.Mutex
	paidAt  core.Time // when the rate will have covered all that was written
	written int64     // since the last call of take
	slowed  bool      // since the last call of take
}

// charge counts a write, and returns for how long the tenant is ahead of its rate.
func (m *meter) charge(now core.Time, bytes int) core.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	cost := core.Time(float64(bytes) / float64(m.rate) * float64(core.Second))
	m.paidAt = min(max(m.paidAt, now-burst)+cost, now+debtMax)
	m.written += int64(bytes)
	m.slowed = m.slowed || m.paidAt > now
	return max(m.paidAt-now, 0)
}

// take returns the bytes of the last interval. The result is the rate itself if the tenant was slowed, and less otherwise.
func (m *meter) take() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	used := min(m.written, m.rate-1)
	if m.slowed {
		used = m.rate
	}
	m.written, m.slowed = 0, false
	return used
}

// Active reports whether the writes to any stream are limited. If not, the other checks of writes can be skipped.
func (l *Limiter) Active() bool { return l != nil && l.rules.Load() != nil }

func (l *Limiter) rule(id core.StreamID) rule {
	if l == nil {
		return rule{}
	}
	if rules := l.rules.Load(); rules != nil {
		return (*rules)[id]
	}
	return rule{}
}

// CheckWrite returns an error of the kind core.Full if a stream's tenant has reached MaxBytes. It is cheap enough for
// each message.
func (l *Limiter) CheckWrite(id core.StreamID) error { return l.rule(id).full }

// CheckRate returns an error if a stream's tenant is ahead of its MaxPublishRate. It is for protocols that refuse a
// request instead of pausing the connection.
func (l *Limiter) CheckRate(now core.Time, id core.StreamID) error {
	for _, m := range l.rule(id).meters {
		if m.charge(now, 0) > 0 {
			return m.refusal
		}
	}
	return nil
}

// Charge counts an accepted write against MaxPublishRate, and returns how long its connection must pause.
func (l *Limiter) Charge(now core.Time, id core.StreamID, bytes int) (pause core.Time) {
	for _, m := range l.rule(id).meters {
		pause = max(pause, m.charge(now, bytes))
	}
	return min(pause, PauseMax)
}

// AdmitUnacknowledged replaces the other checks for a write whose producer would not learn of a refusal. At MaxBytes,
// it accepts the write with the longest pause. It fails only if the pauses have not kept the tenant near its limit.
func (l *Limiter) AdmitUnacknowledged(now core.Time, id core.StreamID, bytes int) (pause core.Time, err error) {
	r := l.rule(id)
	if r.overdrawn {
		return 0, r.full
	}
	pause = l.Charge(now, id, bytes)
	if r.full != nil {
		pause = PauseMax
	}
	return pause, nil
}

// delayedWrite identifies the messages that become due for a stream in one minute.
type delayedWrite struct {
	stream core.StreamID
	minute core.Stamp
}

// CountDelayed counts a message against MaxBytes while it waits in an internal topic, until it is due in a stream.
// The count is kept only in this node's memory.
func (l *Limiter) CountDelayed(id core.StreamID, due core.Stamp, bytes int) {
	if l.rule(id).counted {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.delayed[delayedWrite{id, due / minuteMs}] += int64(bytes)
	}
}

// addDelayed adds the messages of CountDelayed to the sizes of their streams, and forgets those that are due.
func (l *Limiter) addDelayed(sizes map[core.StreamID]int64, now core.Stamp) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for w, bytes := range l.delayed {
		if w.minute <= now/minuteMs {
			delete(l.delayed, w)
		} else {
			sizes[w.stream] += bytes
		}
	}
}
