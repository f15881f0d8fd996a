//go:build full

package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
)

func TestAnyZoneMayBeLost(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		zones    string
		first    int // nodes that run before the streams exist
		replicas int
		latency  core.Time
	}{
		{"aabbcc", 6, 3, core.Millisecond},
		{"aaabbbccc", 9, 3, core.Millisecond},
		{"aabbW", 5, 4, 30 * core.Millisecond},
		{"aabbcc", 2, 3, core.Millisecond},
		{"aaabbbccc", 3, 3, core.Millisecond},
		{"aabbW", 2, 4, 30 * core.Millisecond},
	} {
		t.Run(fmt.Sprint(c.zones, "-from-", c.first), func(t *testing.T) {
			t.Parallel()
			for seed := uint64(1); seed <= uint64(seeds(t, 1)); seed++ {
				runZoned(t, seed, c.zones, c.first, c.latency, func(z zonedRun) bool {
					return z.openAll(c.replicas) && z.startNodes(z.w.Nodes[c.first:]) && z.awaitCalm() && z.loseEachZone()
				})
			}
		})
	}
}
