package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// TestWhatHoldsIsKnownOnEveryCopySoonAfterTheLastMessage: who reads from a copy gets it, also once its leader is dead.
func TestWhatHoldsIsKnownOnEveryCopySoonAfterTheLastMessage(t *testing.T) {
	t.Parallel()
	for name, p := range map[string]core.Policy{"majority": core.Majority(3), "in sync": core.InSync(3, 2, core.FlushLazy),
		"master and slave": core.Pair(2, 1, core.FlushLazy), "strict": core.Pair(2, 2, core.FlushLazy)} {
		w := start(t, 1, 3)
		w.even = true // a message that the network delays would exceed the limits below
		st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: p, At: []core.NodeID{1, 2, 3}[:p.Copies]})
		ledEverywhere(w, "s")
		for round := range core.Offset(20) {
			w.Run(core.Time(round) * 7 * core.Millisecond) // at any time between two beats
			if err := serves(w, w.Nodes[0], st, core.Second); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			at := w.Now()
			for _, n := range w.Nodes[1:p.Copies] {
				var got core.ReadAnswer
				done := false
				n.Ask(&request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: st.ID, From: round, BytesMax: 1000}},
					BytesMin: 1, BytesMax: 1000, Wait: core.Second, Copy: true},
					Done: func(as []core.ReadAnswer) { got, done = as[0], true }})
				w.Until(2*core.Second, func() bool { return done })
				took, most := w.Now()-at, 60*core.Millisecond
				if round >= 9 { // it was told long ago
					most = 20 * core.Millisecond
				}
				if got.Committed != round+1 || took > most {
					t.Errorf("%s: node %d knows after %d ms that %d hold, %v", name, n.ID, took/core.Millisecond, got.Committed, got.Err)
				}
			}
		}
	}
}
