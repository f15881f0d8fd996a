package socket

import "trine/internal/core"

// A connection cannot send more than its limit of pending requests in the time that the node takes to store them. On a
// cloud volume, Options.BytesMax is too little to keep the disk busy. With Options.Widen, the limit therefore grows to a
// fraction of the bytes that have recently completed. A connection whose requests stall, or are delayed on purpose, keeps
// the usual limit, and so do all connections once half of the budget is used. The tails of a wide topic alone use a quarter.
const (
	widenFactorMax = 4
	widenPeriod    = core.Second
	widenDivisor   = 4 // of the bytes in a period
)

// completions counts the bytes of a connection's completed requests in the current and the previous period.
type completions struct {
	since             core.Time // the start of the current period
	current, previous int
}

// add counts n bytes, and returns the larger of the two counts.
func (p *completions) add(now core.Time, n int) int {
	switch age := now - p.since; {
	case age >= 2*widenPeriod:
		*p = completions{since: now}
	case age >= widenPeriod:
		*p = completions{since: now, previous: p.current}
	}
	p.current += n
	return max(p.current, p.previous)
}

// countCompletions records a change of c.owed by n. Counting begins when the connection first reaches its limit. The
// caller holds the lock.
func (c *socket) countCompletions(n int) {
	if c.completed == nil && c.s.o.Widen && c.owed >= c.s.o.BytesMax {
		c.completed = &completions{}
	}
	if c.completed != nil && n < 0 {
		c.completed.add(c.Now().Mono, -n)
	}
}

// atLimit reports whether the connection has so many pending requests that it must not be read. The caller holds the lock.
func (c *socket) atLimit() bool {
	o := &c.s.o
	if c.owed < o.BytesMax {
		return false
	}
	if c.completed == nil || c.owed >= widenFactorMax*o.BytesMax || o.Budget.Level() >= o.Budget.share(2) {
		return true
	}
	return c.owed >= c.completed.add(c.Now().Mono, 0)/widenDivisor
}
