package sim

import (
	"io"
	"os"
	"strconv"
	"testing"
)

func TestSeedsKeepTieredHistory(t *testing.T) {
	t.Parallel()
	const usual = 24
	from, n := 1, seeds(t, usual)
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
		r := RunTiering(mixedSeed(uint64(seed)), trace, "")
		if len(r.Broken) > 0 {
			t.Errorf("seed %d: %d findings, first: %q", r.Seed, len(r.Broken), r.Broken[:min(3, len(r.Broken))])
		}
		for name, count := range r.Fired {
			fired[name] += count
		}
	}
	t.Logf("%d seeds: %v", n, fired)
	for _, name := range []string{bucketFails, bucketLate, bucketHangs, objectDeleted, objectsIndexed, historyTrimmed,
		historyRead, tieringToggled, tieredRemoved, "kill"} {
		if fired[name] == 0 && n >= usual {
			t.Errorf("%s: never", name)
		}
	}
}
