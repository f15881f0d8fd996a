package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// TestWhoWaitsForAnAppendIsToldInTime that nobody knows, as long as he said that he waits; it may hold yet.
func TestWhoWaitsForAnAppendIsToldInTime(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Pair(2, 1, core.FlushLazy), At: []core.NodeID{1, 2}})
	ledEverywhere(w, "s")
	if err := serves(w, w.Nodes[0], st, core.Second); err != nil {
		t.Fatal(err)
	}
	w.Nodes[1].Pause()
	w.Nodes[2].Pause() // without whom the first cannot leave the second out
	var o outcome
	w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &o, WaitMax: 2 * core.Second,
		Records: []core.Record{{Stamp: -1, Value: []byte("x")}}}}})
	at := w.Now()
	w.Until(10*core.Second, func() bool { return len(o.errs) > 0 })
	if took := w.Now() - at; len(o.errs) == 0 || core.KindOf(o.errs[0]) != core.Unknown || took < 2*core.Second ||
		took > 2200*core.Millisecond {
		t.Errorf("told %v after %d ms", o.errs, took/core.Millisecond)
	}
}
