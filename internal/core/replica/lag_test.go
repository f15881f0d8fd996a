package replica

import (
	"testing"

	"trine/internal/core"
)

// TestRaftLagIsMeasuredByTime follows a member of a busy group that never has the last entry.
func TestRaftLagIsMeasuredByTime(t *testing.T) {
	const step = beatTicks * TickEvery
	a, now, last := account{}, core.Hour, core.Index(100)
	if lag := a.lag(now, last-1); lag > step {
		t.Errorf("after an idle hour, the first entry makes it lag by %d", lag)
	}
	for range 100 {
		now, last = now+step, last+30
		if a.advance(now, last-5, last); a.lag(now, last-5) > step {
			t.Fatalf("a member that keeps up lags by %d", a.lag(now, last-5))
		}
	}
	match := last - 5
	for range 10 {
		now, last = now+step, last+30
		a.advance(now, match, last)
	}
	if lag := a.lag(now, match); lag < 10*step {
		t.Errorf("a member that stopped %d ago lags by %d", 10*step, lag)
	}
}
