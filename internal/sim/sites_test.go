package sim

import (
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"testing"

	"trine/tests/tier"
)

func TestSeedsKeepAStandbyConsistent(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	from, n := 1, seeds(t, 120)
	if s := os.Getenv("SIM_SEED"); s != "" {
		from, _ = strconv.Atoi(s)
		n = seeds(t, 1)
	}
	var trace io.Writer
	if os.Getenv("SIM_TRACE") != "" {
		trace = os.Stdout
	}
	reached, confirmed, total := map[string]int{}, 0, 0
	for seed := from; seed < from+n; seed++ {
		r := RunStandby(uint64(seed), "", trace)
		for situation, times := range r.Fired {
			reached[situation] += times
		}
		confirmed, total = confirmed+r.Acked, total+r.Steps
		if len(r.Broken) > 0 {
			t.Errorf("SIM_SEED=%d go test -run SeedsKeepAStandby ./internal/sim: %d findings, first: %s", seed, len(r.Broken), r.Broken[0])
		}
	}
	t.Logf("%d seeds, %d steps, %d confirmed writes", n, total, confirmed)
	for _, situation := range slices.Sorted(maps.Keys(reached)) {
		if !testing.Verbose() {
			break
		}
		t.Logf("%6d %s", reached[situation], situation)
	}
}
