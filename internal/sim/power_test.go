package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
	"trine/internal/journal/vfs"
)

// TestAPowerCutIsToldThoughTheNextRunDies: what a machine loses with its power is told to the
// cluster by the first run after it. That one is killed before it reaches anybody, and the next
// finds a machine that did not stop. Its copy of a lazy stream must not lead all the same.
func TestAPowerCutIsToldThoughTheNextRunDies(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	st := define(t, w, w.Nodes[1], core.Definition{Name: "s", Policy: core.InSync(3, 2, core.FlushLazy),
		At: []core.NodeID{2, 3, 1}})
	ledEverywhere(w, "s")
	silence(w, 1, true)
	if !w.Until(5*core.Second, func() bool { return w.Nodes[1].Streams["s"].InSyncCount() == 2 }) {
		t.Fatal("the silent node's copy counts as in sync")
	}
	var o outcome
	for i := range 10 {
		w.Nodes[1].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &o, Records: []core.Record{
			{Stamp: -1, Value: fmt.Append(nil, i)}}}}})
	}
	if !w.Until(core.Second, func() bool { return len(o.got) == 10 }) {
		t.Fatalf("%d of 10 appends are answered", len(o.got))
	}
	n := w.Nodes[2]
	n.end("power cut", func() *vfs.MemFS { return n.fs.Crash(1, 0) })
	silence(w, 3, true)
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	w.Run(100 * core.Millisecond)
	n.Kill("test")
	w.Nodes[1].Kill("test")
	silence(w, 1, false)
	silence(w, 3, false)
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	if !w.Until(5*core.Second, func() bool { return n.Member }) {
		t.Fatal("it does not come back")
	}
	for range 20 {
		w.Run(100 * core.Millisecond)
		if l := w.Nodes[0].Streams["s"].Leader; l != 0 {
			t.Fatalf("node %d leads, and lacks what was acknowledged", l)
		}
	}
	if err := w.Nodes[1].Start(); err != nil {
		t.Fatal(err)
	}
	if !w.Until(5*core.Second, func() bool { return w.Nodes[0].Streams["s"].InSyncCount() == 3 }) {
		t.Fatal("its copies are not in sync again")
	}
	for _, n := range w.Nodes {
		if d := n.sh.Digests()[0]; d.Done < 10 {
			t.Errorf("node %d has %d entries", n.ID, d.Done)
		}
	}
}
