package ticks

import (
	"sync/atomic"
	"time"
)

// Period is the usual time between two ticks, and between two heartbeats.
const Period = 100 * time.Millisecond

const (
	// imminent is how close a wake-up must be to belong to the current tick.
	imminent = 5 * time.Millisecond
	// margin covers the time until the event loop takes its turn in the current tick, and announces the next one.
	margin = 500 * time.Microsecond
)

// wakeUp is shared by all nodes of the process, like the scheduler.
var wakeUp atomic.Pointer[time.Time]

// Announce reports that the process will wake after d in any case. It ignores a d that is much shorter than Period, so
// that the timers of a busy node cause no additional ticks.
func Announce(d time.Duration) {
	if d > Period-imminent {
		wakeUp.Store(new(time.Now().Add(d)))
	}
}

// Until returns the time until the next tick.
func Until() time.Duration {
	var d time.Duration
	if t := wakeUp.Load(); t != nil {
		d = time.Until(*t)
	}
	switch {
	case d <= 0 || d > Period:
		return Period + margin
	case d <= imminent:
		return d + Period + margin
	}
	return d
}

// Next returns a channel that receives the time of the next tick.
func Next() <-chan time.Time { return time.After(Until()) }
