//go:build full

package sim

import (
	"testing"

	"trine/tests/support/testsize"
)

func TestStandbySeedIsReproducible(t *testing.T) {
	t.Parallel()
	hashes := map[uint64]bool{}
	n := testsize.Pick(1, 4)
	for seed := range uint64(n) {
		first, second := RunStandby(seed+20, nil), RunStandby(seed+20, nil)
		if hashes[first.Hash] = true; first.Hash != second.Hash {
			t.Errorf("seed %d: trace %x in %d steps, then %x in %d steps", first.Seed, first.Hash, first.Steps, second.Hash, second.Steps)
		}
	}
	if len(hashes) != n {
		t.Errorf("%d seeds produced %d traces", n, len(hashes))
	}
}
