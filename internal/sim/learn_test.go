package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// TestALeaderIsAskedBeforeItKnows: a client heard from another node who leads now. That one is
// 200 ms behind, and answers once it leads: told that it does not, some clients stand still
// for a second.
func TestALeaderIsAskedBeforeItKnows(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	first := core.NodeID(0) // the catalog's leader hears of everything first
	for _, n := range w.Nodes[0].Infos {
		if n.Leads {
			first = n.Node
		}
	}
	next := first%3 + 1
	st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.InSync(3, 1, core.FlushLazy),
		At: []core.NodeID{first, next, next%3 + 1}})
	if err := serves(w, w.Nodes[first-1], st, core.Second); err != nil {
		t.Fatal(err)
	}
	w.wire(first, next).late, w.wire(next, next%3+1).late = 200*core.Millisecond, 200*core.Millisecond
	w.Nodes[first-1].Ask(&request.Move{Name: "s", To: []core.NodeID{next, first, next%3 + 1}, Done: func(err error) {
		if err != nil {
			t.Error(err)
		}
	}})
	seen := func(n core.NodeID) *core.Stream { return w.Nodes[n-1].Streams["s"] }
	if !w.Until(5*core.Second, func() bool { return seen(first).Leader == next }) {
		t.Fatalf("not moved: %+v", seen(first))
	}
	if seen(next).Leader == next {
		t.Fatal("the new leader knows already: this run shows nothing")
	}
	epoch, asked, answers := seen(first).Epoch, w.Now(), 0
	for _, find := range []core.Find{{Kind: core.FindEpochEnd, Epoch: epoch - 1}, {Kind: core.FindEnd}} {
		find.Stream, find.Here, find.IfEpoch = st.ID, true, epoch
		w.Nodes[next-1].Ask(&request.Find{Args: &find, Done: func(f core.Found, err error) {
			if answers++; err != nil || f.Offset != 1 {
				t.Errorf("%+v: offset %d, %v", find, f.Offset, err)
			}
		}})
	}
	if !w.Until(5*core.Second, func() bool { return answers == 2 }) {
		t.Fatal("it never answers")
	}
	if took := w.Now() - asked; took > 600*core.Millisecond {
		t.Errorf("it answers after %d ms", took/core.Millisecond)
	}
	// An epoch that nobody knows is told so, in the end.
	var err error
	w.Nodes[next-1].Ask(&request.Find{Args: &core.Find{Stream: st.ID, Here: true, IfEpoch: epoch + 5},
		Done: func(_ core.Found, e error) { err = e }})
	w.Until(5*core.Second, func() bool { return err != nil })
	if e, ok := err.(*core.Error); !ok || e.Kind != core.Unavailable || e.Epoch != epoch {
		t.Errorf("an unknown epoch: %v", err)
	}
}
