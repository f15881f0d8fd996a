//go:build full

package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// TestAFillHardlyDelaysWhoAppends: a mirrored stream of 64 MB gains a copy while 2,000
// messages per second come. All nodes share one disk, which is worse than any cluster.
func TestAFillHardlyDelaysWhoAppends(t *testing.T) {
	t.Parallel()
	run := func(gain bool) (c *clock, took core.Time) {
		w := start(t, 1, 3)
		w.even, w.Trace = true, nil
		shared := &device{first: 300 * core.Microsecond, rate: 400e6}
		for _, n := range w.Nodes {
			n.device = shared
		}
		st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Mirror(2, core.FlushEach),
			At: []core.NodeID{1, 2}})
		fill := &clock{w: w, due: map[uint64]core.Time{}, t: t}
		for i := range uint64(640) {
			w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, Token: i, To: fill,
				Records: []core.Record{{Stamp: -1, Value: make([]byte, 100e3)}}}}})
			w.Run(2 * core.Millisecond)
		}
		w.Run(10 * core.Second)
		if len(fill.delay) != 640 {
			t.Fatalf("%d of 640 are there", len(fill.delay))
		}
		c = &clock{w: w, due: map[uint64]core.Time{}, t: t}
		c.every(500*core.Microsecond, 10_000, w.Nodes[0], st.ID)
		w.Run(core.Second)
		if began := w.now; gain {
			w.Nodes[0].Ask(&request.Move{Name: "s", To: []core.NodeID{1, 2, 3}, Done: func(error) {}})
			if !w.Until(20*core.Second, func() bool { return w.Nodes[0].Streams["s"].InSyncCount() == 3 }) {
				t.Fatal("the third copy is not in sync")
			}
			took = w.now - began
		}
		w.Run(6 * core.Second)
		return c, took
	}
	without, _ := run(false)
	with, took := run(true)
	t.Logf("in sync after %d ms", took/core.Millisecond)
	for _, q := range []float64{0.5, 0.99, 0.999, 1} {
		t.Logf("%v: %d us without, %d us with", q, without.at(q)/core.Microsecond, with.at(q)/core.Microsecond)
	}
	if d := with.at(0.999) - without.at(0.999); d > 10*core.Millisecond {
		t.Errorf("p99.9 of appends grows by %d us", d/core.Microsecond)
	}
}

// TestANodeThatWasAwayFetchesWhatItMissed, and not all that was there before.
func TestANodeThatWasAwayFetchesWhatItMissed(t *testing.T) {
	t.Parallel()
	for _, p := range []core.Policy{core.Mirror(3, core.FlushEach), core.InSync(3, 2, core.FlushLazy), core.Majority(3)} {
		t.Run(p.Mode(), func(t *testing.T) {
			w := NewWorld(1, 3)
			w.opt.TailBytes = 8 << 10
			startAll(t, w)
			st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: p, At: []core.NodeID{1, 2, 3}})
			ledEverywhere(w, "s")
			stop := false
			o := writes(w, w.Nodes[0], st, 500*core.Microsecond, &stop)
			w.Run(2 * core.Second)
			before := len(o.got)
			w.Nodes[2].Kill("test")
			w.Run(2 * core.Second)
			if p.Raft() {
				w.Run(2500 * core.Millisecond) // A Raft leader keeps 8 MiB of its tail for the node.
			}
			if err := w.Nodes[2].Start(); err != nil {
				t.Fatal(err)
			}
			w.Run(2 * core.Second)
			stop = true
			w.Run(8 * core.Second)
			t.Logf("%d records before, %d in all, %d bytes were sent", before, len(o.got), w.filled)
			if w.filled == 0 || w.filled > (len(o.got)-before)*1500 {
				t.Errorf("%d bytes were sent; %d records came since it went", w.filled, len(o.got)-before)
			}
			for i, n := range bodies(t, w, st.ID, 1, 2, 3) {
				if n != len(o.got) {
					t.Errorf("copy %d has %d of %d records", i+1, n, len(o.got))
				}
			}
		})
	}
}
