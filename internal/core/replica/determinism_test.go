package replica

import (
	"fmt"
	"testing"
	"testing/cryptotest"

	"trine/internal/core"
)

// TestOneSeedIsOneRun runs the same torment again and compares all that was sent
// and written.
func TestOneSeedIsOneRun(t *testing.T) {
	for _, policy := range []core.Policy{core.Majority(3), core.Mirror(3, core.FlushLazy)} {
		var first uint64
		for i := range 5 {
			t.Run(fmt.Sprint(policy.Mode(), " ", i), func(t *testing.T) {
				cryptotest.SetGlobalRandom(t, 77)
				w := torment(t, 77, policy, 3, "")
				if first == 0 {
					first = w.hash
				}
				if w.hash != first {
					t.Errorf("run %d: hash %x, the first had %x", i, w.hash, first)
				}
			})
		}
	}
}
