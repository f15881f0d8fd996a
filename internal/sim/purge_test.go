package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// fill puts n messages into a queue and waits until they are committed.
func fill(t *testing.T, w *World, n *Node, st core.StreamID, messages int) {
	t.Helper()
	var o outcome
	for i := range messages {
		n.Ask(&request.Append{Appends: []core.Append{{Stream: st, To: &o,
			Records: []core.Record{{Stamp: -1, Value: fmt.Append(nil, i)}}}}})
	}
	if !w.Until(10*core.Second, func() bool { return len(o.got) == messages }) {
		t.Fatalf("%d of %d messages are committed", len(o.got), messages)
	}
}

func purge(w *World, n *Node, st core.StreamID) (int64, error) {
	purged, err := int64(-1), errWaits
	n.Ask(&request.Purge{Args: &core.PurgeAsk{Stream: st}, Done: func(k int64, e error) { purged, err = k, e }})
	w.Until(10*core.Second, func() bool { return err != errWaits })
	return purged, err
}

func ready(w *World, n *Node, st core.StreamID) int64 {
	info, err := core.QueueInfo{}, errWaits
	n.Ask(&request.Inspect{Args: &core.InspectAsk{Stream: st}, Done: func(i core.QueueInfo, e error) { info, err = i, e }})
	if !w.Until(10*core.Second, func() bool { return err != errWaits }) || err != nil {
		return -1
	}
	return info.Ready
}

// TestPurgedMessagesStayPurged purges queues after a rest, and kills all nodes, or their leader,
// as soon as the purge is answered, or a moment before that.
func TestPurgedMessagesStayPurged(t *testing.T) {
	t.Parallel()
	for name, p := range map[string]core.Policy{"majority": core.Majority(3), "mirror": core.Mirror(3, core.FlushEach),
		"single": core.Single(core.FlushEach)} {
		for at := range 3 {
			w, st := withQueue(t, p, 1, 2, 3)
			n := w.Nodes[at]
			fill(t, w, n, st.ID, 10)
			if got, _ := get(w, n, st.ID, 1, true); got != "0" { // others may have been lent some
				t.Fatalf("%s: it gives %q", name, got)
			}
			w.Run(longRest)
			if purged, err := purge(w, n, st.ID); purged != 9 || err != nil {
				t.Errorf("%s, node %d, after a rest: %d purged of 9: %v", name, n.ID, purged, err)
			}
			for _, n := range w.Nodes {
				n.Kill("test")
			}
			startAll(t, w)
			ledEverywhere(w, "q")
			if left := ready(w, n, st.ID); left != 0 {
				t.Errorf("%s, node %d: %d messages after the restart, want none", name, n.ID, left)
			}
			if name == "single" || at == 0 {
				continue
			}
			fill(t, w, n, st.ID, 10)
			err := errWaits
			n.Ask(&request.Purge{Args: &core.PurgeAsk{Stream: st.ID}, Done: func(_ int64, e error) { err = e }})
			w.Run(core.Time(at) * 50 * core.Microsecond)
			w.Nodes[n.Streams["q"].Leader-1].Kill("test")
			if n.up && (!w.Until(10*core.Second, func() bool { return err != errWaits }) || err != nil) {
				t.Errorf("%s, node %d: purge while the leader dies: %v", name, n.ID, err)
			}
			if left := ready(w, n, st.ID); n.up && left != 0 {
				t.Errorf("%s, node %d: %d messages with the next leader, want none", name, n.ID, left)
			}
		}
	}
}
