package sim

import (
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/request"
)

func TestSeedsWithRareFaultsKeepTransactions(t *testing.T) {
	t.Parallel()
	for seed, what := range map[uint64]string{
		39:  "a call tells a node that its disk is an older copy, and must be repeated",
		799: "all nodes restart with a catalog that still has a deleted stream, which must elect nobody",
	} {
		if r := RunTransactions(seed, nil, ""); len(r.Broken) > 0 {
			t.Errorf("seed %d, in which %s: %s", seed, what, r.Broken[0])
		}
	}
}

// TestRolledBackMessagesStayHiddenFromSlowDisks: while a disk reads them, they are deleted, and with them what
// is known of their transaction.
func TestRolledBackMessagesStayHiddenFromSlowDisks(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 1)
	w.opt.TailBytes = 4 << 10
	startAll(t, w)
	n := w.Nodes[0]
	st := define(t, w, n, core.Definition{Name: "log", Policy: core.Single(core.FlushEach)})
	ledEverywhere(w, "log")
	write := func(data []byte) {
		var o outcome
		n.Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, Batch: data, Here: true, To: &o, Txn: &core.TxnAppend{Begin: true, Marker: -1}}}})
		if !w.Until(core.Second, func() bool { return len(o.errs) == 1 }) || o.errs[0] != nil {
			t.Fatal(o.errs)
		}
	}
	rolled := batch(t, "rolled back")
	record.SetProducer(rolled, 1, 0, 0, true)
	write(rolled)
	write(record.NewMarker(record.Abort, 1, 0, 0, 1))
	for range 100 { // until a checkpoint takes the place of what is in memory
		write(batch(t, strings.Repeat("x", 100)))
	}
	w.Run(core.Second)
	n.late = 100 * core.Millisecond
	var got *core.ReadAnswer
	n.Ask(&request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: st.ID, BytesMax: 100}}, BytesMax: 100, Stable: true},
		Done: func(as []core.ReadAnswer) { got = &as[0] }})
	w.Run(50 * core.Millisecond)
	if got != nil {
		t.Fatal("it was read from memory: this test proves nothing")
	}
	n.Ask(&request.Trim{Args: &core.Trim{Stream: st.ID, Before: 2}, Done: func(core.Offset, error) {}})
	if !w.Until(core.Second, func() bool { return got != nil }) {
		t.Fatal("the reader is not answered")
	}
	if len(got.Batches) > 0 && len(got.Aborted) == 0 {
		t.Errorf("%d batches come, and no word of what was rolled back: %v", len(got.Batches), got.Err)
	}
}
