package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// TestARenamedQueueKeepsItsMessagesAndTakesMore: what is under way to it meanwhile arrives too.
func TestARenamedQueueKeepsItsMessagesAndTakesMore(t *testing.T) {
	t.Parallel()
	for _, p := range []core.Policy{core.Majority(3), core.Single(core.FlushEach), core.Mirror(3, core.FlushEach)} {
		w, st := withQueue(t, p, 1, 2, 3)
		fill(t, w, w.Nodes[0], st.ID, 10)
		var o outcome
		err := errWaits
		for i, n := range w.Nodes {
			if i == 1 {
				n.Ask(&request.Put{Changes: []core.Change{{Stream: "q", To: "other"}}, Done: func(_ core.Revision, e error) { err = e }})
			}
			n.Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &o, Records: []core.Record{{Stamp: -1}}}}})
		}
		if !w.Until(5*core.Second, func() bool { return len(o.got) == 3 && err != errWaits }) || err != nil {
			t.Fatalf("%s: %d of 3 are committed, rename: %v", p.Mode(), len(o.got), err)
		}
		w.Run(core.Second)
		for _, n := range w.Nodes {
			if n.Streams["q"] != nil || n.Streams["other"] == nil || n.Streams["other"].ID != st.ID {
				t.Errorf("%s: node %d knows %v", p.Mode(), n.ID, n.Streams)
			}
			if have := ready(w, n, st.ID); have != 13 {
				t.Errorf("%s: node %d counts %d messages, want 13", p.Mode(), n.ID, have)
			}
		}
	}
}
