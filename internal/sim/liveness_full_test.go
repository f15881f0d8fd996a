//go:build full

package sim

import (
	"testing"
)

func TestRareCombinationsOfFaultsArePredicted(t *testing.T) {
	t.Parallel()
	for seed, what := range map[uint64]string{
		6:        "a synchronous pair whose leader has no report on the metadata",
		28:       "an asynchronous leader that has moved without the asked node's knowledge",
		29:       "the follower of an asynchronous leader that has lost power",
		119:      "a fixed leader that a broken link and a lost zone leave without a majority",
		63756016: "a leader that cannot learn of changes to its in-sync set",
		63756165: "a read-only leader that was elected without the messages of an unreachable replica",
	} {
		if rep, _ := RunStatus(seed, Variant{}); len(rep.Broken) > 0 {
			t.Errorf("%s (seed %d): %s", what, seed, rep.Broken[0])
		}
	}
}
