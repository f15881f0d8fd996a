package sim

import (
	"io"
	"os"
	"strconv"
	"testing"
)

// TestSurvivorsLoseOnlyWhatTheirReportNames: one or two of three disks are lost under load, with faults before. What any
// survivor has stays; what is missing lies behind the offset that the report names, or in no complete stream.
func TestSurvivorsLoseOnlyWhatTheirReportNames(t *testing.T) {
	t.Parallel()
	from, n := 1, seeds(t, 16)
	if s := os.Getenv("SIM_SEED"); s != "" {
		from, _ = strconv.Atoi(s)
		n = seeds(t, 1)
	}
	acked, lost, witnesses := 0, 0, 0
	for seed := from; seed < from+n; seed++ {
		var trace io.Writer
		if os.Getenv("SIM_TRACE") != "" {
			trace = os.Stdout
		}
		r := RunRecovery(uint64(seed), trace)
		acked += r.Acked
		lost += r.Lost
		witnesses += r.Fired["witness"]
		if len(r.Broken) > 0 {
			t.Errorf("seed %d (SIM_SEED=%d go test -run SurvivorsLoseOnly ./internal/sim): %d broken, first: %q",
				seed, seed, len(r.Broken), r.Broken[:min(3, len(r.Broken))])
		}
	}
	t.Logf("%d seeds, %d with a witness, %d acknowledged, %d lost as reported", n, witnesses, acked, lost)
}
