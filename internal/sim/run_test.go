package sim

import (
	"io"
	"os"
	"strconv"
	"testing"

	"trine/internal/core"
	"trine/tests/support/testsize"
)

// seeds returns how many seeds a test runs, given its number for the large size. SIM_SEEDS overrides it.
func seeds(t *testing.T, full int) int {
	if s := os.Getenv("SIM_SEEDS"); s != "" {
		n, err := strconv.Atoi(s)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	return scaled(full)
}

// scaled returns full for the large size, which includes the seeds of the small size. The small size gets a tenth, but
// little more than two: the second seed is the first one with data shards.
func scaled(full int) int {
	return testsize.Pick(min((full+9)/10, 2+full/50), full)
}

// safetySeed returns the seed for the nth safety run. Three of eleven are network seeds.
func safetySeed(n uint64) uint64 {
	if os.Getenv("SIM_SEED") == "" && n%11%4 == 1 {
		return mixedSeed(n) + networkSeeds
	}
	return mixedSeed(n)
}

// rareSeedsMax limits the search for seeds with the rare faults.
const rareSeedsMax = 1000

func TestSeedsLoseNothing(t *testing.T) {
	t.Parallel()
	from := 1
	n := seeds(t, 140)
	if s := os.Getenv("SIM_SEED"); s != "" {
		from, _ = strconv.Atoi(s)
		n = seeds(t, 1)
	}
	fired := map[string]int{}
	acked, lost, steps := 0, 0, 0
	// Few drains end before the faults do, and a rename needs a stream that an earlier fault has created. A full run
	// therefore continues with four-node seeds until both have occurred.
	needsRareFault := func(seed int) bool {
		return n >= 100 && (fired["node removed"] == 0 || fired["stream renamed"] == 0) && seed < from+n+rareSeedsMax
	}
	for seed := from; seed < from+n || needsRareFault(seed); seed++ {
		if seed >= from+n && nodesOf(uint64(seed)) != roomy {
			continue
		}
		var trace io.Writer
		if os.Getenv("SIM_TRACE") != "" {
			trace = os.Stdout
		}
		r := Run(safetySeed(uint64(seed)), trace)
		for k, v := range r.Fired {
			fired[k] += v
		}
		acked += r.Acked
		lost += r.Lost
		steps += r.Steps
		if why, open := openSeeds[r.Seed]; open && len(r.Broken) > 0 {
			t.Logf("OPEN seed %d, %s: %q", r.Seed, why, r.Broken[0])
		} else if len(r.Broken) > 0 {
			t.Errorf("seed %d (SIM_SEED=%d go test -run SeedsLoseNothing ./internal/sim): %d broken, first: %q",
				r.Seed, r.Seed, len(r.Broken), r.Broken[:min(3, len(r.Broken))])
		}
	}
	t.Logf("%d seeds, %d steps, %d acknowledged, %d lost where the kind of stream allows it", n, steps, acked, lost)
	for _, f := range faultNames() {
		t.Logf("%-24s fired %5d times", f, fired[f])
		if fired[f] == 0 && n >= 100 {
			t.Errorf("%s never fired", f)
		}
	}
}

func TestOneSeedIsOneRun(t *testing.T) {
	t.Parallel()
	short := func(r *runner) { r.storm(1500 * core.Millisecond) }
	first := run(7, nil, "", short)
	for i := range scaled(99) {
		if r := run(7, nil, "", short); r.Hash != first.Hash || r.Steps != first.Steps {
			t.Fatalf("run %d: trace %x in %d steps, was %x in %d", i+2, r.Hash, r.Steps, first.Hash, first.Steps)
		}
	}
	if other := run(8, nil, "", short); other.Hash == first.Hash {
		t.Error("another seed gives the same trace")
	}
	t.Logf("trace %x, %d steps, faults %v", first.Hash, first.Steps, first.Fired)
}
