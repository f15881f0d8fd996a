package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// TestANodeWithoutACopyReadsToo what a copy may answer, and follows it.
func TestANodeWithoutACopyReadsToo(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 5)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Majority(3), At: []core.NodeID{1, 2, 3}})
	ledEverywhere(w, "s")
	if err := serves(w, w.Nodes[0], st, core.Second); err != nil {
		t.Fatal(err)
	}
	for _, n := range w.Nodes {
		var got []core.ReadAnswer
		n.Ask(&request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: st.ID, BytesMax: 1000}}, BytesMin: 1,
			BytesMax: 1000, Wait: core.Second, Copy: true}, Done: func(as []core.ReadAnswer) { got = as }})
		w.Until(2*core.Second, func() bool { return got != nil })
		if len(got) != 1 || got[0].Err != nil || got[0].Committed != 1 || len(got[0].Batches) != 1 {
			t.Errorf("node %d reads %+v", n.ID, got)
		}
	}
}

// TestAReaderIsAnsweredThoughNobodyLeads within the time that it gave, or some seconds.
func TestAReaderIsAnsweredThoughNobodyLeads(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Single(core.FlushLazy), At: []core.NodeID{2}})
	ledEverywhere(w, "s")
	w.Nodes[1].Pause()
	w.Run(5 * core.Second)
	for _, wait := range []core.Time{0, 10 * core.Second} {
		var got []core.ReadAnswer
		at := w.Now()
		w.Nodes[0].Ask(&request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: st.ID, BytesMax: 1000}},
			BytesMax: 1000, Wait: wait}, Done: func(as []core.ReadAnswer) { got = as }})
		w.Until(60*core.Second, func() bool { return got != nil })
		if took := w.Now() - at; len(got) != 1 || got[0].Err == nil || took > max(wait, 5*core.Second)+core.Second {
			t.Errorf("who waits for %d s is told %+v after %d s", wait/core.Second, got, took/core.Second)
		}
	}
}
