//go:build full

package sim

import (
	"testing"

	"trine/internal/core"
)

// TestAnyOfTwoNodesAndAWitnessMayDie ends each in turn while clients write and consume: the others go
// on, and the next ends once the last is back and has caught up.
func TestAnyOfTwoNodesAndAWitnessMayDie(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= uint64(seeds(t, 3)); seed++ {
		rep := run(seed, nil, "", func(r *runner) {
			r.w.witness = 3
			if r.begin() && r.inTurn() {
				r.end()
			}
		})
		if len(rep.Broken) > 0 {
			t.Errorf("seed %d: %q", seed, rep.Broken[:min(3, len(rep.Broken))])
		}
	}
}

func (r *runner) inTurn() bool {
	for _, s := range []*subject{r.open("log", core.Majority(3), false), r.open("queue", core.Majority(3), true),
		r.open("mirror", core.Mirror(3, core.FlushEach), true)} {
		if s == nil {
			return false
		}
	}
	for _, i := range r.w.rng.Perm(6) {
		n := r.w.Nodes[i%3]
		if i < 3 {
			n.Kill("in turn")
		} else {
			n.PowerCut()
		}
		r.w.Run(r.w.between(0, core.Second))
		for _, s := range r.subjects {
			had := len(s.acked)
			if !r.w.Until(5*core.Second, func() bool { return len(s.acked) > had+50 }) {
				s.broken(Stuck, "without node %d nothing is taken", n.ID)
				return false
			}
		}
		r.w.Run(r.w.between(0, 5*core.Second))
		r.start(n)
		if !r.w.Until(20*core.Second, r.replaceable) {
			r.fail(Stuck, "node %d does not catch up", n.ID)
			return false
		}
		r.w.Run(r.w.between(0, core.Second))
	}
	return true
}
