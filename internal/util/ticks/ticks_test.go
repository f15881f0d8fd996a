package ticks

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTicksFollowTheAnnouncedWakeUpAndContinueWithoutIt(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct{ announced, ago, want time.Duration }{
		"in this tick":      {99 * ms, 0, 99 * ms},
		"in between":        {Period, 60 * ms, 40 * ms},
		"about to happen":   {Period, Period - ms, ms + Period + margin},
		"missed":            {Period, Period + time.Second, Period + margin},
		"busy node's timer": {20 * ms, 0, Period + margin},
		"later than a tick": {time.Second, 0, Period + margin},
	} {
		synctest.Test(t, func(t *testing.T) {
			wakeUp.Store(nil)
			Announce(c.announced)
			time.Sleep(c.ago)
			began := time.Now()
			if got := (<-Next()).Sub(began); got != c.want {
				t.Errorf("%s: the tick came after %v, want %v", name, got, c.want)
			}
		})
	}
}
