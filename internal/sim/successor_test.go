package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// Under load, the preferred successor often lacks the last entry, and cannot win. The other voters must not wait for it.
func TestVoterWithLongerLogDoesNotWaitForItsTurn(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		nodes  int
		within core.Time
	}{{3, 70 * core.Millisecond}, {5, 110 * core.Millisecond}} {
		for seed := uint64(1); seed <= 6; seed++ {
			w := start(t, seed, tt.nodes)
			w.even = true
			at := []core.NodeID{1, 2, 3, 4, 5}[:tt.nodes]
			st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Majority(tt.nodes), At: at})
			ledEverywhere(w, "s")
			w.Run(2 * core.Second)
			w.SetLatency(1, 2, 10*core.Millisecond)
			var o outcome
			w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &o, Records: []core.Record{{Stamp: -1}}}}})
			w.Run(5 * core.Millisecond)
			w.Nodes[0].Kill("test")
			killed := w.Now()
			if err := serves(w, w.Nodes[2], st, core.Second); err != nil || w.Now()-killed > tt.within {
				t.Errorf("%d nodes, seed %d: the next write took %d ms (error: %v), want at most %d ms", tt.nodes, seed,
					(w.Now()-killed)/core.Millisecond, err, tt.within/core.Millisecond)
			}
		}
	}
}
