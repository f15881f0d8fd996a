//go:build full

package sim

import (
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"testing"
)

// TestBugsInTransactionsAreCaught plants each of them, and wants it noticed by the harm that it does.
func TestBugsInTransactionsAreCaught(t *testing.T) {
	t.Parallel()
	n := uint64(seeds(t, 3))
	bugs := TransactionBugs()
	for _, bug := range slices.Sorted(maps.Keys(bugs)) {
		caught, lies := uint64(0), 0
		var first Finding
		for seed, runs := uint64(1), uint64(0); runs < n && seed <= 4*n; seed++ {
			r := RunTransactions(seed, nil, bug)
			if r.Lies == 0 {
				continue // the run never reached the bug
			}
			runs++
			lies += r.Lies
			if i := slices.IndexFunc(r.Broken, func(f Finding) bool { return slices.Contains(bugs[bug], f.Class) }); i >= 0 {
				if caught++; caught == 1 {
					first = r.Broken[i]
				}
			}
		}
		t.Logf("%-44s noticed in %d of %d runs, %5d lies; first: %s", bug, caught, n, lies, first)
		if 2*caught < n {
			t.Errorf("%s was planted in %d runs, lied %d times, and was noticed in %d", bug, n, lies, caught)
		}
	}
}

func TestTransactionsAreReadWholeOrNotAtAll(t *testing.T) {
	t.Parallel()
	from, n := 1, seeds(t, 16)
	if s := os.Getenv("SIM_SEED"); s != "" {
		from, _ = strconv.Atoi(s)
		n = seeds(t, 1)
	}
	fired := map[string]int{}
	for seed := from; seed < from+n; seed++ {
		var trace io.Writer
		if os.Getenv("SIM_TRACE") != "" {
			trace = os.Stdout
		}
		r := RunTransactions(mixedSeed(uint64(seed)), trace, "")
		if len(r.Broken) > 0 {
			t.Errorf("seed %d: %d broken, first: %q", r.Seed, len(r.Broken), r.Broken[:min(3, len(r.Broken))])
		}
		for k, v := range r.Fired {
			fired[k] += v
		}
	}
	t.Logf("%d seeds: %v", n, fired)
	for _, f := range []string{forgotten, rediscovered, "coordinator crashed", "kill"} {
		if fired[f] == 0 && n >= 16 {
			t.Errorf("%s: never", f)
		}
	}
}
