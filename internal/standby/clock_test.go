package standby

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
)

func TestStandbyReportsAClockThatDiffersFromThePrimarys(t *testing.T) {
	for ahead, want := range map[core.Stamp]string{90_000: "90 s ahead of", -90_000: "90 s behind"} {
		c := newStandby(t)
		for range problemDelay/pollInterval + 2 {
			c.poll(pollResponse{At: c.Now().Wall - ahead})
		}
		expectEqual(t, "status has "+want, strings.Contains(fmt.Sprint(c.status().Error), want), true)
		expectEqual(t, "problem sent to the primary: "+want, strings.Contains(c.lastRequest().Problem, want), true)
		c.poll(pollResponse{At: c.Now().Wall - clockSkewMaxMs})
		expectEqual(t, "error within the tolerance", c.status().Error, nil)
	}
	expectEqual(t, "error after a slow poll", compareClocks(1, 2*clockSkewMaxMs, 4*clockSkewMaxMs), nil)
}
