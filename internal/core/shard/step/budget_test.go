package step

import (
	"fmt"
	"testing"

	"trine/internal/core"
)

func TestJobsTakeTurnsWithinTheBudgetAndPause(t *testing.T) {
	l, log := NewLoops(0, 1)[0], ""
	l.SetBudget(4, func() { log += "." })
	job := func(name string, pieces int) {
		l.InSlices(func() bool {
			l.Spend(2)
			log, pieces = log+name, pieces-1
			return pieces == 0
		})
	}
	now := core.Second
	l.Begin(core.Now{Mono: now}, &Turn{})
	job("a", 1)
	job("b", 6)
	job("c", 3)
	// The steps with a slice take these times. A pause is as long, but within its limits.
	for _, busy := range []core.Time{core.Microsecond, core.Millisecond, core.Second, core.Microsecond} {
		now += busy
		l.Begin(core.Now{Mono: now}, &Turn{})
		l.Timers.Run(now)
		at, _ := l.Timers.Next()
		log, now = log+fmt.Sprintf(" %d:", (at-now)/core.Microsecond), at
		l.Begin(core.Now{Mono: now}, &Turn{})
		l.Spend(100) // by the step's events
		l.Timers.Run(now)
	}
	if want := "ab 200:bb. 1000:cc. 2000:bb. 200:c.b."; log != want {
		t.Errorf("got %q, want %q", log, want)
	}
	if _, pending := l.Timers.Next(); pending {
		t.Error("a timer remains after the last job")
	}
}

func TestStepRunsALimitedNumberOfTimers(t *testing.T) {
	l, ran := NewLoops(0, 1)[0], 0
	for range 1500 {
		l.After(0, func() { ran++ })
	}
	for _, want := range []int{1024, 1500} {
		if l.Timers.Run(0); ran != want {
			t.Errorf("%d timers have run, want %d", ran, want)
		}
	}
}
