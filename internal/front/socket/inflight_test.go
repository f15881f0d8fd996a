package socket

import (
	"net"
	"testing"

	"trine/internal/core"
)

func TestLimitOfPendingRequestsGrowsWithTheirCompletionRate(t *testing.T) {
	const usual, request = 1000, 100
	for _, tc := range []struct {
		name          string
		widen         bool
		budget        int64
		round, silent core.Time // a round fills the limit, and then completes all requests
		want          int
	}{
		{"fast", true, 1 << 20, 10 * core.Millisecond, 0, widenFactorMax * usual},
		{"option not set", false, 1 << 20, 10 * core.Millisecond, 0, usual},
		{"throttled", true, 1 << 20, 2 * core.Second, 0, usual},
		{"after a pause", true, 1 << 20, 10 * core.Millisecond, 2 * widenPeriod, usual},
		{"little memory", true, 4 * usual, 10 * core.Millisecond, 0, 2 * usual},
	} {
		now := core.Now{Mono: core.Minute}
		nc, peer := net.Pipe()
		c := newSocket(&Server{o: Options{BytesMax: usual, OutMax: 1, Widen: tc.widen, Budget: NewBudget(tc.budget),
			Clock: func() core.Now { return now }}}, nc)
		fill := func() {
			for c.paceNow() == Flowing {
				c.Owe(request)
			}
		}
		for range 200 {
			fill()
			now.Mono += tc.round
			c.Owe(-c.owed)
		}
		now.Mono += tc.silent
		fill()
		if c.owed != tc.want {
			t.Errorf("%s: reading stops at %d pending bytes, want %d", tc.name, c.owed, tc.want)
		}
		nc.Close()
		peer.Close()
	}
}
