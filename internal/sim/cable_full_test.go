//go:build full

package sim

import (
	"io"
	"os"
	"testing"

	"trine/internal/core"
)

// TestWhatALivingNodeTookAsSettledNeverComesAgain: the node that leads two queues reaches
// nobody for a while, under load, and leads them again later. Clients that acknowledge get no answer: what they settled at
// the other nodes must be gone all the same, whoever leads.
func TestWhatALivingNodeTookAsSettledNeverComesAgain(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= uint64(seeds(t, 4)); seed++ {
		var trace io.Writer
		if os.Getenv("SIM_TRACE") != "" {
			trace = os.Stdout
		}
		rep := run(seed, trace, "", func(r *runner) {
			if !r.begin() {
				return
			}
			one := r.w.Nodes[0]
			for _, p := range []core.Policy{core.Mirror(3, core.FlushEach), core.Majority(3)} {
				s := r.open(p.Mode(), p, true, 1, 2, 3)
				if s == nil {
					return
				}
				s.safe = func(t *taker) bool { return t.n != one }
			}
			r.w.Run(core.Second)
			silence(r.w, 1, true)
			r.w.Run(core.Second * core.Time(1+seed%5*2))
			if seed%2 == 0 {
				r.w.wire(1, 2).end("reset")
				r.w.wire(1, 3).end("reset")
			}
			silence(r.w, 1, false)
			r.w.Run(14 * core.Second) // the first node leads again
			r.end()
		})
		if len(rep.Broken) > 0 {
			t.Errorf("seed %d: %d broken, first: %q", seed, len(rep.Broken), rep.Broken[:min(3, len(rep.Broken))])
		}
	}
}
