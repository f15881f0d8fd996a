package uptime

import (
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
)

// noise is the largest difference between two clocks that is attributed to reading them one after the other.
const noise = 5 * time.Millisecond

// Clock reads the system clock together with a monotonic time that includes suspends. It is safe for concurrent use.
//
// The kernel's time since boot costs a system call. A suspend moves the system clock against Go's monotonic clock, so
// Clock makes that call only after such a move.
type Clock struct {
	sinceBoot func() time.Duration
	start     time.Time
	bootStart time.Duration // the time since boot at start

	mu        sync.Mutex   // serializes the writers of the fields below
	wallStart atomic.Int64 // the system clock minus Go's monotonic time, in milliseconds
	suspended atomic.Int64 // nanoseconds since start
}

// NewClock returns a clock whose monotonic time begins at one second, so that 0 can mean no time.
func NewClock() *Clock { return newClock(sinceBoot) }

func newClock(sinceBoot func() time.Duration) *Clock {
	c := &Clock{sinceBoot: sinceBoot}
	for {
		before := sinceBoot()
		c.start = time.Now()
		c.bootStart = sinceBoot()
		if c.bootStart-before <= noise {
			c.wallStart.Store(c.start.UnixMilli())
			return c
		}
	}
}

// Origin returns the time since boot at which the monotonic time was 0.
func (c *Clock) Origin() core.Time { return core.Time(c.bootStart) - core.Second }

// Read returns the monotonic time and the system clock.
func (c *Clock) Read() core.Now { return c.at(time.Now()) }

func (c *Clock) at(t time.Time) core.Now {
	return core.Now{Mono: core.Time(c.elapsed(t)) + core.Second, Wall: core.Stamp(t.UnixMilli())}
}

// measurable reports whether a result of time.Now is within the years for which it has a monotonic reading.
func measurable(t time.Time) bool { return t.Unix() > -2_600_000_000 && t.Unix() < 5_900_000_000 }

// elapsed returns the time since the start, given the current result of time.Now.
func (c *Clock) elapsed(t time.Time) time.Duration {
	var running time.Duration
	switch {
	case !measurable(c.start):
		return c.sinceBoot() - c.bootStart
	case measurable(t):
		running = t.Sub(c.start)
	default:
		running = time.Since(c.start) // reads only the monotonic clock
	}
	wallStart := t.UnixMilli() - running.Milliseconds()
	if moved := wallStart - c.wallStart.Load(); max(moved, -moved) > noise.Milliseconds() {
		c.measureSuspends(wallStart)
	}
	return running + time.Duration(c.suspended.Load())
}

func (c *Clock) measureSuspends(wallStart int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := time.Since(c.start)
	total := c.sinceBoot() - c.bootStart
	after := time.Since(c.start)
	if suspended := total - after; suspended > time.Duration(c.suspended.Load())+noise {
		c.suspended.Store(int64(suspended))
	}
	if after-before <= noise { // otherwise the thread was interrupted, and the next reading measures again
		c.wallStart.Store(wallStart)
	}
}

var process = NewClock()

// Now replaces time.Now for measuring intervals. Compare its result only with other results of Now: it is neither a date
// nor a valid deadline for a connection.
func Now() time.Time {
	t := time.Now()
	switch {
	case !measurable(process.start):
		return process.start.Add(process.elapsed(t))
	case !measurable(t):
		return process.start.Add(time.Since(process.start))
	}
	return t
}

// Since returns the time that has passed since a result of Now.
func Since(t time.Time) time.Duration { return Now().Sub(t) }

// Until returns the time that is left until t, which is derived from a result of Now.
func Until(t time.Time) time.Duration { return t.Sub(Now()) }
