package sim

import (
	"os"
	"testing"

	"trine/tests/support/testsize"
)

func TestSeedsReplaceOnlySlowNodes(t *testing.T) {
	t.Parallel()
	count, replaced := seeds(t, 2*len(slowConditions)), 0
	if os.Getenv("SIM_SEEDS") == "" {
		count = testsize.Pick(6, count) // each fault once, and saturated volumes
	}
	eachOverloadSeed(t, count, func(seed uint64, v Variant) *Report {
		r := RunSlowNodes(seed, v)
		replaced += r.Fired[slowNodeReplaced]
		return r
	})
	if replaced == 0 && os.Getenv("SIM_SEED") == "" && !t.Failed() {
		t.Error("no slow node was replaced")
	}
}
