//go:build full

package replica

import (
	"testing"
	"testing/cryptotest"
)

// TestPlantedBugsOfAWitnessAreCaught: see TestPlantedBugsAreCaught.
func TestPlantedBugsOfAWitnessAreCaught(t *testing.T) {
	for _, bug := range []string{"its vote counts while both copies live", "it leads"} {
		t.Run(bug, func(t *testing.T) {
			for s := uint64(1); s <= 60; s++ {
				cryptotest.SetGlobalRandom(t, s)
				if why := caughtIn(func() { inTurn(catcher{t}, s, bug) }); why != "" {
					t.Logf("seed %d: %s", s, why)
					return
				}
			}
			t.Error("not caught in 60 runs")
		})
	}
}
