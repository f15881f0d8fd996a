package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/request"
)

// TestBatchesBehindRefusedBatchAreNotOutOfOrder pipelines an idempotent producer's batches to a stream that accepts
// none. If the later ones were reported as out of order, the client would start a new epoch and store records twice.
func TestBatchesBehindRefusedBatchAreNotOutOfOrder(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		down []int // indexes of the nodes that are killed
		want core.Kind
	}{
		"healthy":              {nil, core.OutOfOrder},
		"too few replicas":     {[]int{1}, core.Refused},
		"leader without lease": {[]int{1, 2}, core.NotLeader},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := start(t, 1, 3)
			leader := w.Nodes[0]
			st := define(t, w, leader, core.Definition{Name: "s", Policy: core.InSync(2, 2, core.FlushLazy), At: []core.NodeID{1, 2}})
			ledEverywhere(w, "s")
			produce := func(sequence int32) error {
				var b record.Builder
				b.Reset(0, 0, 0)
				b.Add(&core.Record{Stamp: -1, Value: []byte("x")})
				batch := b.Finish()
				record.SetProducer(batch, 7, 0, sequence, false)
				var o outcome
				leader.Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, Batch: batch, Ack: core.AckCommit, Here: true,
					WaitMax: core.Second, To: &o}}})
				if !w.Until(5*core.Second, func() bool { return len(o.errs) == 1 }) {
					t.Fatalf("no answer for sequence %d", sequence)
				}
				return o.errs[0]
			}
			w.Run(3 * core.Second)
			if err := produce(0); err != nil {
				t.Fatal(err)
			}
			for _, i := range c.down {
				w.Nodes[i].Kill("test")
			}
			w.Run(5 * core.Second)
			if err := produce(2); core.KindOf(err) != c.want {
				t.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}
