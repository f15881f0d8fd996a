package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

func TestFlushedAppendSurvivesAPowerFailureOfAllNodes(t *testing.T) {
	t.Parallel()
	const lazy = core.FlushLazy
	for _, policy := range []core.Policy{core.Single(lazy), core.Primary(2, lazy), core.Pair(2, 1, lazy), core.InSync(3, 2, lazy)} {
		w := start(t, 1, 3)
		st := define(t, w, w.Nodes[0], core.Definition{Name: "topic", Policy: policy})
		for want := range core.Offset(4) {
			ledEverywhere(w, "topic")
			w.Run(5 * core.Second)
			var o outcome
			records := []core.Record{{Stamp: -1, Value: make([]byte, 32<<10)}}
			w.Nodes[want%3].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, Origin: core.OriginMoved, To: &o, Records: records}}})
			answered := w.Until(30*core.Second, func() bool { return len(o.got) == 1 })
			if !answered || o.errs[0] != nil || o.got[0].Base != want {
				t.Fatalf("%s: got %+v, want offset %d", policy.Mode(), o, want)
			}
			for _, n := range w.Nodes {
				n.PowerCut()
			}
			for _, n := range w.Nodes {
				if err := n.Start(); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}
