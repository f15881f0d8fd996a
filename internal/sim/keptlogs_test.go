package sim

import (
	"io"
	"os"
	"strconv"
	"testing"
)

func TestSeedsLoseNothingWhenLogFilesAreKept(t *testing.T) {
	t.Parallel()
	first, count, kept := 1, seeds(t, 30), 0
	if seed, err := strconv.Atoi(os.Getenv("SIM_SEED")); err == nil {
		first, count = seed, seeds(t, 1)
	}
	var trace io.Writer
	if os.Getenv("SIM_TRACE") != "" {
		trace = os.Stdout
	}
	for seed := first; seed < first+count; seed++ {
		report := run(uint64(seed), trace, "", func(r *runner) {
			r.w.tiny, r.w.keepsLogs, r.w.opt.TailBytes = true, true, 2<<10
			r.play(faultTime)
		})
		if len(report.Broken) > 0 {
			t.Errorf("SIM_SEED=%d: %q", seed, report.Broken[0])
		}
		kept += report.Fired[keptLogs]
	}
	t.Logf("%d runs of the cleaner with kept files", kept)
	if kept == 0 {
		t.Error("no log file was kept")
	}
}
