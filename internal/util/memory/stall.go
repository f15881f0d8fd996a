package memory

import (
	"sync"
	"time"

	"trine/internal/util/uptime"
)

// StallTimeout is how long a client that makes no progress may keep memory that others need.
const StallTimeout = 10 * time.Second

const stallCheckInterval = time.Second

// WatchStall guards a blocking transfer that holds memory. From the timeout on, it calls abort as soon as scarce returns
// true. Call stop when the transfer has ended. abort is not called after stop has returned.
func WatchStall(timeout time.Duration, scarce func() bool, abort func()) (stop func()) {
	var mu sync.Mutex
	var timer *time.Timer
	stopped := false
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(timeout, func() {
		mu.Lock()
		defer mu.Unlock()
		switch {
		case stopped:
		case scarce():
			abort()
		default:
			timer.Reset(stallCheckInterval)
		}
	})
	return func() {
		mu.Lock()
		defer mu.Unlock()
		stopped = true
		timer.Stop()
	}
}

// starvedFor is how long a call to ReportStarved has an effect.
const starvedFor = 500 * time.Millisecond

// ReportStarved records that work outside of the account's queues is waiting for the memory of Responses. Repeat the
// call several times per second while it waits.
func (a *Account) ReportStarved() {
	if a != nil {
		a.starvedAt.Store(new(uptime.Now()))
	}
}

// ResponsesAwaited reports whether other work is waiting for the memory of unread responses. Only then may their
// clients be disconnected.
func (a *Account) ResponsesAwaited() bool {
	if a == nil {
		return false
	}
	at := a.starvedAt.Load()
	// Small responses never wait. Beyond twice the limit, they take the memory of other uses, which then wait instead.
	return a.Waiting(Responses) > 0 || at != nil && uptime.Since(*at) < starvedFor || a.Used(Responses) > 2*int64(a.Limit(Responses))
}
