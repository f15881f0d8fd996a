package front

import (
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/util/uptime"
)

// Timers call functions later, on the system's clock, and let their owner wait for the end
// of all.
type Timers struct {
	mu     sync.Mutex
	set    map[*time.Timer]struct{} // not due yet
	left   int                      // these, and the calls that have not returned
	none   sync.Cond                // left is 0; for Close
	closed bool
}

// At calls do at a time, or soon. Once Close was called only that is done which is due at once
// while other calls have not returned: they may need it to end.
func (t *Timers) At(now, at core.Time, do func()) {
	d := time.Duration(0)
	if at != 0 {
		d = max(0, time.Duration(at-now))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed && (d > 0 || t.left == 0) {
		return
	}
	if t.set == nil {
		t.set = map[*time.Timer]struct{}{}
	}
	t.left++
	var timer *time.Timer
	timer = time.AfterFunc(d, func() { // Close waits for its end
		defer t.returned()
		t.mu.Lock()
		delete(t.set, timer)
		t.mu.Unlock()
		do()
	})
	t.set[timer] = struct{}{}
}

func (t *Timers) returned() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.left--; t.left == 0 {
		t.none.Broadcast()
	}
}

// Close gives up what is not due, and waits for the rest.
func (t *Timers) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.none.L = &t.mu
	t.closed = true
	for timer := range t.set {
		if timer.Stop() {
			delete(t.set, timer)
			t.left--
		}
	}
	for t.left > 0 {
		t.none.Wait()
	}
}

// SystemClock returns this machine's clock, with a monotonic time that begins now. Code that has a Core uses Cluster.Now.
func SystemClock() func() core.Now { return uptime.NewClock().Read }

// Time returns the cluster time as a date. Use package uptime to measure intervals.
func Time(c Cluster) time.Time { return time.UnixMilli(int64(c.Now().Wall)) }

// TimeOf converts a result of uptime.Now to the cluster time.
func TimeOf(c Cluster, t time.Time) time.Time { return Time(c).Add(-uptime.Since(t)) }
