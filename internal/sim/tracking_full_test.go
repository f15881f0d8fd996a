//go:build full

package sim

import (
	"slices"
	"testing"

	"trine/tests/support/testtier"
)

func TestPlantedTrackingBugsAreCaught(t *testing.T) {
	testtier.Slow(t)
	t.Parallel()
	for plant, want := range map[string][]Class{unconditionalAppend: {Repeated}, ignoredConflict: {Lost}, LostOffset: {Lost, Differs}} {
		caught := false
		for seed := uint64(1); seed <= 10 && !caught; seed++ {
			caught = slices.ContainsFunc(runNamedClients(seed, plant).Broken, func(f Finding) bool { return slices.Contains(want, f.Class) })
		}
		if !caught {
			t.Errorf("%q was not caught as %q", plant, want)
		}
	}
}
