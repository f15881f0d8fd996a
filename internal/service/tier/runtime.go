package tier

import (
	"context"
	"math/rand/v2"

	"trine/internal/core"
	"trine/internal/front"
)

// SystemRuntime is the Runtime of a real node.
type SystemRuntime struct {
	clock  func() core.Now
	timers front.Timers
	ctx    context.Context
	cancel context.CancelFunc
}

// NewSystemRuntime returns a runtime that uses goroutines, the system's timers and the given clock.
func NewSystemRuntime(clock func() core.Now) *SystemRuntime {
	r := &SystemRuntime{clock: clock}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r
}

// Now returns the current time.
func (r *SystemRuntime) Now() core.Now { return r.clock() }

// Random returns a random number.
func (r *SystemRuntime) Random() uint64 { return rand.Uint64() }

// After calls f on its own goroutine after a delay, unless the runtime is closed by then.
func (r *SystemRuntime) After(d core.Time, f func()) {
	if r.ctx.Err() == nil {
		now := r.clock().Mono
		r.timers.At(now, now+d, f)
	}
}

// Go calls work and done on their own goroutine. It omits done if the runtime is closed meanwhile.
func (r *SystemRuntime) Go(work func(context.Context) error, done func(error)) {
	r.After(0, func() {
		if err := work(r.ctx); r.ctx.Err() == nil {
			done(err)
		}
	})
}

// Close cancels all work, and waits until it has ended.
func (r *SystemRuntime) Close() {
	r.cancel()
	r.timers.Close()
}
