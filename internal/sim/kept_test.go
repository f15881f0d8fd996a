package sim

import (
	"bytes"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/request"
)

// TestWhatIsSettledWhileItIsKeptCanStillBeRead fills a queue and settles everything, until disks let
// go of it. While they are asked to keep it, nothing may be missing, through a leader's death too.
func TestWhatIsSettledWhileItIsKeptCanStillBeRead(t *testing.T) {
	t.Parallel()
	for _, keeps := range []bool{false, true} {
		w, st := withQueue(t, core.Majority(3), 1, 2, 3)
		w.opt.TailBytes, w.tiny = 8<<10, true
		for _, n := range w.Nodes {
			n.Kill("test")

		}
		startAll(t, w)
		ledEverywhere(w, "q")
		keep := func() {
			for _, n := range w.Nodes {
				if n.up && keeps {
					n.Ask(&request.KeepSettled{For: 60 * core.Second, Done: func(error) {}})
				}
			}
		}
		keep()
		n, total := w.Nodes[0], 0
		round := func() {
			var o outcome
			for range 100 {
				n.Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &o,
					Records: []core.Record{{Stamp: -1, Value: bytes.Repeat([]byte("x"), 1000)}}}}})
			}
			if !w.Until(20*core.Second, func() bool { return len(o.got) == 100 }) {
				t.Fatalf("%d of 100 messages are committed", len(o.got))
			}
			if _, err := purge(w, n, st.ID); err != nil {
				t.Fatal(err)
			}
			w.Run(core.Second)
			total += 100
		}
		for range 4 {
			round()
		}
		w.Nodes[n.Streams["q"].Leader-1].Kill("test")
		for _, x := range w.Nodes {
			if x.up {
				n = x
			}
		}
		w.Run(3 * core.Second)
		round()
		if there := records(t, w, n, st.ID); keeps && there != total {
			t.Errorf("%d of %d messages can be read that were settled and kept", there, total)
		} else if !keeps && there == total {
			t.Error("all messages are there that were settled and not kept: this test proves nothing")
		}
	}
}

// records counts what can be read of a stream.
func records(t *testing.T, w *World, n *Node, id core.StreamID) (count int) {
	t.Helper()
	for from := core.Offset(0); ; {
		var a *core.ReadAnswer
		n.Ask(&request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: id, From: from, BytesMax: 1 << 20}},
			BytesMax: 1 << 20}, Done: func(as []core.ReadAnswer) { a = &as[0] }})
		if !w.Until(10*core.Second, func() bool { return a != nil }) || a.Err != nil {
			t.Fatalf("read at %d: %+v", from, a)
		}
		if len(a.Batches) == 0 {
			return count
		}
		for _, b := range a.Batches {
			h, err := record.Parse(b)
			if err != nil {
				t.Fatal(err)
			}
			count += int(h.Count)
			from = h.Next()
		}
	}
}
