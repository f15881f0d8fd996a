//go:build full

package sim

import (
	"io"
	"os"
	"strconv"
	"testing"
)

// TestGroupsThatGoOnWithOneCopyLoseOnlyWhatThatLacks, with nodes that die in the middle of it and such that come back.
func TestGroupsThatGoOnWithOneCopyLoseOnlyWhatThatLacks(t *testing.T) {
	t.Parallel()
	from, n := 1, seeds(t, 6)
	if s := os.Getenv("SIM_SEED"); s != "" {
		from, _ = strconv.Atoi(s)
		n = seeds(t, 1)
	}
	acked, lost := 0, 0
	for seed := from; seed < from+n; seed++ {
		var trace io.Writer
		if os.Getenv("SIM_TRACE") != "" {
			trace = os.Stdout
		}
		r := RunAlone(uint64(seed), trace)
		acked, lost = acked+r.Acked, lost+r.Lost
		if len(r.Broken) > 0 {
			t.Errorf("seed %d (SIM_SEED=%d go test -tags full -run GroupsThatGoOn ./internal/sim): %d broken, first: %q",
				seed, seed, len(r.Broken), r.Broken[:min(3, len(r.Broken))])
		}
	}
	t.Logf("%d seeds, %d acknowledged, %d lost as said", n, acked, lost)
}
