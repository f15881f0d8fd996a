package uptime

import (
	"testing"
	"time"

	"trine/internal/core"
)

// expectHours compares whole hours, so that the test's own duration does not matter.
func expectHours(t *testing.T, now core.Now, want core.Time) {
	t.Helper()
	if now.Mono < core.Second || now.Mono/core.Hour != want {
		t.Errorf("monotonic time is %v, want %d h", time.Duration(now.Mono), want)
	}
}

func TestMonotonicTimeIncludesSuspendsButNoSteps(t *testing.T) {
	var suspended time.Duration
	c := newClock(func() time.Duration { return sinceBoot() + suspended })
	stepWall := func(d time.Duration) { c.wallStart.Add(-d.Milliseconds()) }
	stepWall(5 * time.Hour)
	expectHours(t, c.Read(), 0)
	suspended = 150 * time.Minute
	stepWall(suspended)
	expectHours(t, c.Read(), 2)
	expectHours(t, c.at(time.Now().AddDate(500, 0, 0)), 2)
	expectHours(t, c.Read(), 2)
}

func TestMonotonicTimeSurvivesAStartCenturiesAhead(t *testing.T) {
	c := NewClock()
	c.start = c.start.AddDate(500, 0, 0)
	expectHours(t, c.Read(), 0)
}

func TestOrdinaryReadingsMakeNoSystemCall(t *testing.T) {
	calls := 0
	c := newClock(func() time.Duration {
		calls++
		return sinceBoot()
	})
	for range 1000 {
		c.Read()
	}
	if calls > 100 {
		t.Errorf("1000 readings made %d system calls", calls)
	}
}
