//go:build full

package sim

import (
	"slices"
	"testing"
)

func TestPlantedTrackingBugsAreCaught(t *testing.T) {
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
