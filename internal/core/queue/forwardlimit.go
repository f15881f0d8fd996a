package queue

import "trine/internal/core"

// attemptBytesMin is the least that an attempt to forward a message counts.
const attemptBytesMin = 4 << 10

// forwardUsage counts and limits the attempts in progress.
type forwardUsage struct {
	first       int                 // first attempts
	excess      map[core.Offset]int // by which a message exceeds attemptBytesMin
	excessBytes int
	bytesMax    int
	enabled     bool
	reached     bool
}

func (l *leader) attempts() *forwardUsage {
	if l.usage == nil {
		l.usage = &forwardUsage{}
	}
	return l.usage
}

// LimitForwards makes the next Turn start attempts only while those in progress have fewer bytes. A single small message
// is always allowed.
func (q *Queue) LimitForwards(bytes int) {
	if l := q.lead; l != nil {
		m := l.attempts()
		m.bytesMax, m.enabled, m.reached = bytes, true, false
	}
}

// ForwardsInProgress returns the size of the attempts in progress, and whether LimitForwards has held back another one.
func (q *Queue) ForwardsInProgress() (bytes int, limited bool) {
	if l := q.lead; l != nil && l.usage != nil {
		return len(l.routing)*attemptBytesMin + l.usage.excessBytes, l.usage.reached
	}
	return 0, false
}

// reserveAttempt reports whether the limit allows an attempt for a message. If so, the caller must start it.
func (l *leader) reserveAttempt(q *Queue, o core.Offset) bool {
	m, excess := l.attempts(), int(q.state.size(o))-attemptBytesMin
	bytes, _ := q.ForwardsInProgress()
	if m.enabled && bytes >= m.bytesMax && (bytes > 0 || excess > 0) {
		m.reached = true
		return false
	}
	if excess > 0 {
		if m.excess == nil {
			m.excess = map[core.Offset]int{}
		}
		m.excessBytes += excess - m.excess[o]
		m.excess[o] = excess
	}
	return true
}

func (m *forwardUsage) release(o core.Offset) {
	m.excessBytes -= m.excess[o]
	delete(m.excess, o)
	if len(m.excess) == 0 {
		m.excess = nil
	}
}
