package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
	"trine/internal/journal/vfs"
)

// TestManyTailsTogetherAreBounded: no stream is busy enough to let go of its tail for its own
// sake, and none ever rests. While they all go on, a node that was away catches up.
func TestManyTailsTogetherAreBounded(t *testing.T) {
	t.Parallel()
	w := start(t, 2, 3) // in an even world there is little memory
	const streams, every = 30, 20 * core.Millisecond
	kinds := []core.Policy{core.Majority(3), core.InSync(3, 2, core.FlushLazy), core.Mirror(3, core.FlushEach)}
	var o outcome
	sent, stop := 0, false
	for i := range streams {
		st := define(t, w, w.Nodes[0], core.Definition{Name: fmt.Sprint("s", i), Policy: kinds[i%len(kinds)]})
		var pump func()
		pump = func() {
			if stop {
				return
			}
			sent++
			w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &o,
				Records: []core.Record{{Stamp: -1, Value: []byte("x")}}}}})
			w.After(every, pump)
		}
		w.After(every*core.Time(i)/streams, pump)
	}
	most := 0
	look := func(span core.Time) {
		for range span / (250 * core.Millisecond) {
			w.Run(250 * core.Millisecond)
			for _, n := range w.Nodes {
				if !n.up {
					continue
				}
				sum := 0
				for _, d := range n.sh.Digests() {
					sum += d.Tail
				}
				most = max(most, sum)
			}
		}
	}
	look(4 * core.Second)
	n := w.Nodes[2]
	n.end("power cut", func() *vfs.MemFS { return n.fs.Crash(1, 0) })
	look(2 * core.Second)
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	look(4 * core.Second)
	stop = true
	w.Run(5 * core.Second)
	second := int(core.Second/every) * streams * 140 // bytes that come in a second
	t.Logf("%d bytes at most, %d come in a second", most, second)
	if most > tailsLittle+3*second {
		t.Errorf("the tails of a node had %d bytes, %d come in a second", most, second)
	}
	if len(o.got) != sent {
		t.Errorf("%d of %d appends were answered", len(o.got), sent)
	}
	for _, err := range o.errs {
		if err != nil {
			t.Fatal(err)
		}
	}
	for i, d := range w.Nodes[0].sh.Digests() {
		if e := n.sh.Digests()[i]; e.Done != d.Done {
			t.Errorf("%s: the node that was away has %d entries, not %d", d.Name, e.Done, d.Done)
		}
	}
}
