package sim

import (
	"io"
	"os"
	"strconv"
	"testing"

	"trine/internal/core"
)

// The other seeds rarely fail several flushes in a row, and most of them write no packs.
func TestSeedsSurviveFailedFlushes(t *testing.T) {
	t.Parallel()
	first, count, fired := 1, seeds(t, 40), map[string]int{}
	if seed, err := strconv.Atoi(os.Getenv("SIM_SEED")); err == nil {
		first, count = seed, seeds(t, 1)
	}
	var trace io.Writer
	if os.Getenv("SIM_TRACE") != "" {
		trace = os.Stdout
	}
	for seed := first; seed < first+count; seed++ {
		report := run(uint64(seed), trace, "", func(r *runner) {
			w := r.w
			w.tiny, r.only = seed%2 == 0, []string{"kill", "power cut"}
			for at := 2 * core.Second; at < 7*core.Second; at += 700 * core.Millisecond {
				w.After(at, func() {
					if !r.calm && len(r.subjects) > 0 {
						r.alone(func() { r.failFlush(w.Nodes[w.rng.IntN(len(w.Nodes))]) })
					}
				})
			}
			r.play(6 * core.Second)
		})
		if len(report.Broken) > 0 {
			t.Errorf("SIM_SEED=%d: %q", seed, report.Broken[0])
		}
		for name, times := range report.Fired {
			fired[name] += times
		}
	}
	t.Log(fired)
	for _, target := range flushTargets {
		if count >= 30 && fired[target.Kind] == 0 {
			t.Errorf("%s never fired", target.Kind)
		}
	}
}
