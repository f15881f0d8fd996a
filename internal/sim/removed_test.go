package sim

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// put changes the catalog and waits until that is agreed.
func put(t *testing.T, w *World, n *Node, cs ...core.Change) {
	t.Helper()
	err := errWaits
	n.Ask(&request.Put{Changes: cs, Done: func(_ core.Revision, e error) { err = e }})
	if !w.Until(5*core.Second, func() bool { return err != errWaits }) || err != nil {
		t.Fatalf("put: %v", err)
	}
}

// TestRemovedStreamsStayRemovedAfterRestart makes, removes and makes anew streams of every kind, and
// documents, then restarts the nodes: they read the catalog's log again, all of it in one turn.
func TestRemovedStreamsStayRemovedAfterRestart(t *testing.T) {
	t.Parallel()
	kinds := []core.Policy{core.Majority(3), core.Mirror(3, core.FlushEach), core.InSync(3, 2, core.FlushLazy),
		core.Single(core.FlushEach), core.Single(core.FlushLazy), core.Primary(2, core.FlushLazy)}
	for _, size := range []int{1, 3} {
		w := start(t, 1, size)
		n := w.Nodes[0]
		want := map[string]core.StreamID{}
		for i, p := range kinds {
			for k, queue := range []*core.QueueSettings{nil, {TTLMs: -1, DeliveryLimit: -1}} {
				d := core.Definition{Name: fmt.Sprintf("s%d.%d", i, k), Policy: p, Queue: queue}
				gone, again := d, d
				gone.Name, again.Name = "gone-"+d.Name, "again-"+d.Name
				want[d.Name] = define(t, w, n, d).ID
				for range 2 {
					define(t, w, n, gone)
					define(t, w, n, again)
					put(t, w, n, core.Change{Stream: gone.Name}, core.Change{Stream: again.Name})
				}
				want[again.Name] = define(t, w, n, again).ID
			}
		}
		put(t, w, n, core.Change{Key: "gone", Value: []byte("1")}, core.Change{Key: "again", Value: []byte("1")})
		put(t, w, n, core.Change{Key: "gone"}, core.Change{Key: "again"})
		put(t, w, n, core.Change{Key: "again", Value: []byte("2")})
		for _, n := range w.Nodes {
			n.Kill("test")
		}
		startAll(t, w)
		w.Run(core.Second)
		for _, n := range w.Nodes {
			for name, s := range n.Streams {
				if want[name] != s.ID {
					t.Errorf("%d nodes: node %d shows %s as stream %d, want %d", size, n.ID, name, s.ID, want[name])
				}
			}
			if len(n.Streams) != len(want) {
				t.Errorf("%d nodes: node %d shows %d streams, want %d", size, n.ID, len(n.Streams), len(want))
			}
			maps.DeleteFunc(n.Docs, func(key string, _ core.Document) bool { return strings.HasPrefix(key, "cluster/") })
			if len(n.Docs) != 1 || string(n.Docs["again"].Value) != "2" {
				t.Errorf("%d nodes: node %d shows the documents %v", size, n.ID, n.Docs)
			}
		}
	}
}
