package memory

import (
	"sync"
	"time"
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

// ResponsesScarce reports whether clients that do not read their responses should be disconnected.
func (a *Account) ResponsesScarce() bool {
	// Deliveries from other nodes stop at their share of the limit, without waiting in the account.
	limit := a.Limit(Responses)
	return a.Available(Responses) < limit/8 || a.Used(Responses) >= int64(limit/2)
}
