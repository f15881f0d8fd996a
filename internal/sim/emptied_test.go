package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
	"trine/internal/journal/vfs"
)

// TestAMasterWithAnEmptyDiskGetsBackWhatItsSlaveHas also where the slave did not count as in sync when
// the master was lost. Until it leads, every node reads from it.
func TestAMasterWithAnEmptyDiskGetsBackWhatItsSlaveHas(t *testing.T) {
	t.Parallel()
	for name, p := range map[string]core.Policy{"pair": core.Pair(2, 1, core.FlushLazy), "primary": core.Primary(2, core.FlushLazy),
		"three": core.Primary(3, core.FlushEach)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := start(t, 1, 5)
			st := define(t, w, w.Nodes[2], core.Definition{Name: "s", Policy: p, At: []core.NodeID{1, 4, 5}[:p.Copies]})
			ledEverywhere(w, "s")
			for range 5 {
				if err := serves(w, w.Nodes[2], st, core.Second); err != nil {
					t.Fatal(err)
				}
			}
			w.Run(2 * core.Second)
			master, slave := w.Nodes[0], w.Nodes[3] // the catalog does without both
			master.Kill("test")
			w.Run(2 * core.Second)
			slave.Kill("test") // when it is back it counts no longer as in sync
			w.Run(2 * core.Second)
			if err := slave.Start(); err != nil {
				t.Fatal(err)
			}
			w.Run(2 * core.Second)
			master.fs, master.disk = vfs.NewMemFS(), 2001
			if err := master.Start(); err != nil {
				t.Fatal(err)
			}
			w.Run(3 * core.Second)
			for _, n := range w.Nodes {
				var as []core.ReadAnswer
				r := core.Read{Parts: []core.ReadPart{{Stream: st.ID, BytesMax: 1 << 20}}, BytesMax: 1 << 20, Copy: true}
				n.Ask(&request.Read{Args: &r, Done: func(got []core.ReadAnswer) { as = got }})
				if !w.Until(5*core.Second, func() bool { return as != nil }) || as[0].Err != nil || as[0].Committed != 5 {
					t.Errorf("node %d reads %+v", n.ID, as)
				}
			}
			if !w.Until(60*core.Second, func() bool { return w.Nodes[2].Streams["s"].Leader == 1 }) {
				t.Fatalf("its master does not lead it again: %+v", w.Nodes[2].Streams["s"])
			}
			if err := serves(w, w.Nodes[2], st, 5*core.Second); err != nil {
				t.Fatal(err)
			}
			w.Run(core.Second)
			for i, n := range bodies(t, w, st.ID, 1, 4) {
				if n != 6 {
					t.Errorf("copy %d has %d of 6 records", i+1, n)
				}
			}
		})
	}
}
