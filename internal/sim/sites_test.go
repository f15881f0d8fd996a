package sim

import (
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"testing"

	"trine/internal/core"
)

func siteTrace() io.Writer {
	if os.Getenv("SIM_TRACE") != "" {
		return os.Stdout
	}
	return nil
}

func TestSeedsKeepAStandbyConsistent(t *testing.T) {
	t.Parallel()
	from, n := 1, seeds(t, 2*len(steps))
	if s := os.Getenv("SIM_SEED"); s != "" {
		from, _ = strconv.Atoi(s)
		n = seeds(t, 1)
	}
	reached, confirmed := map[string]int{}, 0
	for seed := from; seed < from+n; seed++ {
		r := RunStandby(safetySeed(uint64(seed)), siteTrace())
		for situation, times := range r.Fired {
			reached[situation] += times
		}
		confirmed += r.Acked
		if len(r.Broken) > 0 {
			t.Errorf("SIM_SEED=%d go test -run SeedsKeepAStandby ./internal/sim: %d findings, first: %s", r.Seed, len(r.Broken), r.Broken[0])
		}
	}
	t.Logf("%d seeds, %d confirmed writes", n, confirmed)
	if testing.Verbose() {
		for _, situation := range slices.Sorted(maps.Keys(reached)) {
			t.Logf("%6d %s", reached[situation], situation)
		}
	}
	for _, situation := range requiredSituations(n) {
		if reached[situation] == 0 {
			t.Errorf("none of %d seeds reached %q", n, situation)
		}
	}
}

// requiredSituations returns what a number of seeds must reach for their silence to mean something.
func requiredSituations(seeds int) (required []string) {
	if seeds >= 2*len(steps) {
		required = append(required, "transaction committed", "switch completed", "switch canceled", "standby audited", "backlog compared",
			"lost message reported", "lost document reported", "stream left out", "unknown outcome",
			"interrupted by kill", "interrupted by pause", "interrupted by cut", "interrupted by unknown outcome",
			"link cut in 1 directions", "link cut in 2 directions", "link lossy", "link slow", faultLarge,
			"phase primary > fenced", "phase fenced > joining", "phase joining > standby", "phase yielding > primary",
			"phase yielding > standby", "phase yielding > joining", "phase standby > taking-over")
	}
	if seeds >= 1000 {
		required = append(required, "phase yielding > fenced", "phase yielding > taking-over", "phase fenced > taking-over",
			"stream diverged", "promotion with a stream left out", "switch refused for an open transaction",
			"write confirmed without an offset", "write appended in a later term")
		for _, s := range steps {
			required = append(required, s.String())
		}
		for _, f := range faultList {
			if f.name != "stream renamed" { // it needs an earlier fault, and concerns no copied stream
				required = append(required, f.name)
			}
		}
	}
	return required
}

// The seeds of the stories. Their remainder selects the sizes in siteSizes.
const (
	threeAndThree = 0
	oneAndOne     = 1
	threeAndOne   = 2
)

func storySeed(sizes, i int) uint64 { return uint64(sizes + i*len(siteSizes)) }

func expectClean(t *testing.T, r *Report) {
	t.Helper()
	if len(r.Broken) > 0 {
		t.Errorf("seed %d: %d findings, first: %s", r.Seed, len(r.Broken), r.Broken[0])
	}
}

func TestCorruptResponsesDoNotCrashAStandby(t *testing.T) {
	t.Parallel()
	for i := range seeds(t, 10) {
		r := newSites(storySeed(oneAndOne, i), "", siteTrace()).run(func(x *sites) {
			x.plant.name = CorruptResponses
			x.Run(8 * core.Second)
			x.fail(Foreign, "the copy is corrupt, so the remaining checks do not apply")
		})
		for _, f := range r.Broken {
			if f.Class == Ended {
				t.Errorf("seed %d: %s", r.Seed, f)
			}
		}
	}
}
