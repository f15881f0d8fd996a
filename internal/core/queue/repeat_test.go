package queue

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"
)

// A failure of the model must be reproducible from its seed, so no step may depend on the order of a map. The trace
// includes the leader's heaps, whose layout shows the order in which they were filled.
func TestModelRepeatsItselfForASeed(t *testing.T) {
	traces := rapid.Custom(func(t *rapid.T) (trace []string) {
		playModel(t, func(w *world) {
			step := fmt.Sprint(w.out.Propose, w.out.Lends, w.out.Forwards)
			if l := w.q().lead; l != nil {
				step += fmt.Sprint(l.returnOrder, l.retryTimes)
			}
			trace = append(trace, step)
		})
		return trace
	})
	for seed := range 30 {
		first, second := traces.Example(seed), traces.Example(seed)
		for i := range min(len(first), len(second)) {
			if first[i] != second[i] {
				t.Fatalf("seed %d, turn %d: got %s, and then %s", seed, i, first[i], second[i])
			}
		}
	}
}
