package env

import (
	"testing"

	"trine/internal/core"
)

func TestTimerSetBeforeTheFirstTickWaitsItsFullDelay(t *testing.T) {
	var timers Timers
	var firedAt core.Time
	timers.After(core.Second, func(now core.Now) { firedAt = now.Mono })
	for _, at := range []core.Time{5 * core.Second, 6*core.Second - 1, 6 * core.Second, 7 * core.Second} {
		timers.Fire(core.Now{Mono: at})
	}
	if firedAt != 6*core.Second {
		t.Errorf("the timer fired at %v, want 1 s after the first tick at 5 s", firedAt)
	}
}
