//go:build full

package sim

import (
	"maps"
	"slices"
	"testing"
)

// A planted bug must be caught within a few seeds of three nodes, by a seed that passes without it.
func TestLivenessAndStatusChecksCatchPlantedBugs(t *testing.T) {
	t.Parallel()
	const tries = 20
	status := func(seed uint64, v Variant) *Report { rep, _ := RunStatus(seed, v); return rep }
	for _, tt := range []struct {
		plant, fault string
		run          func(uint64, Variant) *Report
		want         Class
	}{
		{HiddenStall, faultStalled, RunLiveness, Unavailable},
		{HiddenSlowness, faultSlow, RunLiveness, Unavailable},
		{RestlessLeader, faultKilled, RunLiveness, Restless},
		{HiddenDisks, faultStalled, status, UnpredictedStop},
		{HiddenCuts, faultCut, status, UnpredictedStop},
		{HiddenLag, faultStalled, status, UnpredictedLoss},
	} {
		t.Run(tt.plant, func(t *testing.T) {
			for seed, tried := uint64(1), 0; tried < tries; seed++ {
				// Only a witness lets a reachable replica that is counted as in sync lack acknowledged messages.
				if shape := topologyOf(seed); len(shape.racks) > 3 || tt.plant == HiddenLag && !shape.witness {
					continue
				}
				tried++
				found := tt.run(seed, Variant{Plant: tt.plant, Fault: tt.fault}).Broken
				if !slices.ContainsFunc(found, func(f Finding) bool { return f.Class == tt.want }) {
					continue
				}
				t.Logf("caught at try %d, seed %d", tried, seed)
				for _, f := range tt.run(seed, Variant{Fault: tt.fault}).Broken {
					t.Errorf("seed %d fails without the bug: %s", seed, f)
				}
				return
			}
			t.Errorf("not caught as %q in %d seeds", tt.want, tries)
		})
	}
}

func TestPlantedTieringBugsAreCaught(t *testing.T) {
	t.Parallel()
	bugs := TierBugs()
	for _, bug := range slices.Sorted(maps.Keys(bugs)) {
		caught := false
		for seed := uint64(1); seed <= 4 && !caught; seed++ {
			caught = slices.ContainsFunc(RunTiering(seed, nil, bug).Broken, func(f Finding) bool { return slices.Contains(bugs[bug], f.Class) })
		}
		if !caught {
			t.Errorf("no seed has caught the bug %q", bug)
		}
	}
}
