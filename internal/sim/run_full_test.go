//go:build full

package sim

import (
	"slices"
	"sync"
	"testing"
)

// TestPlantedBugsAreCaught plants each bug in the climate in which it must do harm, and
// wants it noticed by that harm: a simulator that does not notice one of them proves
// nothing by its silence. Without the bug the same runs must be clean.
func TestPlantedBugsAreCaught(t *testing.T) {
	t.Parallel()
	n := uint64(seeds(t, 8))
	for _, c := range Climates() {
		caught, lies := uint64(0), 0
		var first Finding
		for seed := uint64(1); seed <= n; seed++ {
			if r := c.Run(seed, false, nil); len(r.Broken) > 0 {
				t.Errorf("%s: seed %d fails without it: %q", c.Plant, seed, r.Broken[:min(3, len(r.Broken))])
			}
			r := c.Run(seed, true, nil)
			lies += r.Lies
			if i := slices.IndexFunc(r.Broken, func(f Finding) bool { return slices.Contains(c.Harm, f.Class) }); i >= 0 {
				if caught++; caught == 1 {
					first = r.Broken[i]
				}
			} else {
				t.Logf("%s: seed %d was not noticed as %q, %d lies, but: %q", c.Plant, seed, c.Harm, r.Lies,
					r.Broken[:min(3, len(r.Broken))])
			}
		}
		t.Logf("%-28s noticed in %2d of %d runs, %6d lies; first: %s", c.Plant, caught, n, lies, first)
		if 2*caught < n {
			t.Errorf("%s was planted in %d runs, lied %d times, and was noticed in %d", c.Plant, n, lies, caught)
		}
	}
}

func TestASeedPlaysTheSameBesideOthers(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var all sync.WaitGroup
	hashes := map[uint64]int{}
	for i := range 4 {
		all.Go(func() {
			for range 2 {
				r := Run(65, nil) // its elections decide much
				mu.Lock()
				hashes[r.Hash]++
				mu.Unlock()
				Run(uint64(100+i), nil)
			}
		})
	}
	all.Wait()
	if len(hashes) != 1 {
		t.Errorf("eight runs give the traces %x", hashes)
	}
}
