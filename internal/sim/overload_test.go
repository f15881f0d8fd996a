package sim

import (
	"os"
	"strconv"
	"testing"
)

// eachOverloadSeed fails the test for each seed in which play finds a fault. SIM_SEED selects a single one.
func eachOverloadSeed(t *testing.T, count int, play func(seed uint64, v Variant) *Report) {
	first, v := uint64(1), Variant{}
	if seed, err := strconv.ParseUint(os.Getenv("SIM_SEED"), 10, 64); err == nil {
		first, count = seed, seeds(t, 1)
	}
	if os.Getenv("SIM_TRACE") != "" {
		v.Trace = os.Stdout
	}
	for n := range uint64(count) {
		r := play(mixedSeed(first+n), v)
		if len(r.Broken) > 0 {
			t.Errorf("SIM_SEED=%d: %d broken, first: %q", r.Seed, len(r.Broken), r.Broken[:min(3, len(r.Broken))])
		}
	}
}

func TestSeedsSettleAfterOverload(t *testing.T) {
	t.Parallel()
	overloaded := 0
	eachOverloadSeed(t, seeds(t, 3), func(seed uint64, v Variant) *Report {
		r := RunOverloaded(seed, v)
		overloaded += r.Fired[nodeOverloaded]
		return r
	})
	if overloaded == 0 && !t.Failed() {
		t.Error("no node was overloaded")
	}
}

// With few events in each step, urgent events overtake others all the time, also during every kind of fault.
func TestSeedsLoseNothingOnSlowNodes(t *testing.T) {
	t.Parallel()
	eachOverloadSeed(t, seeds(t, 3), func(seed uint64, v Variant) *Report {
		return runWith(nodesOf(seed), seed, v.Trace, "", func(r *runner) {
			w := r.w
			for _, n := range w.Nodes {
				n.cpu = &cpu{slowdown: 1, eventsMax: 1 + w.rng.IntN(4)}
				w.After(w.between(faultTime/8, faultTime/2), func() { n.cpu.slowdown = w.between(10, 200) })
				w.After(faultTime, func() { n.cpu.slowdown = 1 })
			}
			r.play(faultTime)
		})
	})
}
