package sim

import (
	"testing"
)

// With the smallest budget, ticks, metadata commands and checkpoints all take several steps, and faults interrupt them.
func TestSeedsLoseNothingWhenAllWorkIsSplit(t *testing.T) {
	t.Parallel()
	for n := range uint64(seeds(t, 2)) {
		seed := mixedSeed(n + 1)
		r := runWith(nodesOf(seed), seed, nil, "", func(r *runner) {
			r.w.opt.StepBudget, r.w.opt.TailBytes = 1, 4<<10
			r.play(faultTime)
		})
		if len(r.Broken) > 0 {
			t.Errorf("seed %d: %d broken, first: %q", seed, len(r.Broken), r.Broken[:min(3, len(r.Broken))])
		}
	}
}
