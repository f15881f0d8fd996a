package sim

import (
	"io"
	"os"
	"strconv"
	"testing"
)

// The other seeds write too little for a stream on the synced path to bypass the write-ahead log.
func TestSeedsLoseNothingWhenEntriesBypassTheLog(t *testing.T) {
	t.Parallel()
	first, count, direct := 1, seeds(t, 30), 0
	if seed, err := strconv.Atoi(os.Getenv("SIM_SEED")); err == nil {
		first, count = seed, seeds(t, 1)
	}
	var trace io.Writer
	if os.Getenv("SIM_TRACE") != "" {
		trace = os.Stdout
	}
	for seed := first; seed < first+count; seed++ {
		report := run(uint64(seed), trace, "", func(r *runner) {
			r.w.tiny, r.w.largeBytes, r.w.opt.TailBytes = true, 256<<(seed%2), 2<<10
			r.play(faultTime)
		})
		if len(report.Broken) > 0 {
			t.Errorf("SIM_SEED=%d: %q", seed, report.Broken[0])
		}
		direct += report.Fired[directWrite]
	}
	t.Logf("%d direct writes", direct)
	if direct == 0 {
		t.Error("no entry has bypassed the log")
	}
}
