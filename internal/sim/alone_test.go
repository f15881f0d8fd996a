package sim

import (
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// elect has a node's copy of a stream go on without its group.
func elect(t *testing.T, w *World, n *Node, name string, force bool) error {
	t.Helper()
	var err error
	done := false
	n.Ask(&request.Operate{Args: &core.Operation{Elect: &core.Elect{Stream: name, Node: n.ID, Force: force}},
		Done: func(e error) { err, done = e, true }})
	if !w.Until(10*core.Second, func() bool { return done }) {
		t.Fatal("no answer")
	}
	return err
}

// TestACopyGoesOnWithoutItsGroup that has lost its majority for good, and gets other copies. Those that
// were lost come back with their disks and are no second majority.
func TestACopyGoesOnWithoutItsGroup(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 5)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Majority(3), At: []core.NodeID{1, 2, 3}})
	ledEverywhere(w, "s")
	for range 5 {
		if err := serves(w, w.Nodes[3], st, core.Second); err != nil {
			t.Fatal(err)
		}
	}
	if err := elect(t, w, w.Nodes[0], "s", true); core.KindOf(err) != core.Conflict {
		t.Fatalf("while somebody leads it: %v", err)
	}
	w.Nodes[1].Kill("test")
	w.Nodes[2].Kill("test")
	w.Run(5 * core.Second)
	if err := elect(t, w, w.Nodes[0], "s", false); core.KindOf(err) != core.Conflict || !strings.Contains(err.Error(), "[2 3]") {
		t.Fatalf("while the others may come back: %v", err)
	}
	if err := elect(t, w, w.Nodes[0], "s", true); err != nil {
		t.Fatal(err)
	}
	whole := func() bool {
		s := w.Nodes[4].Streams["s"]
		return s.Leader != 0 && s.Policy == st.Policy && !s.Changing && len(s.Members) == 3 && s.InSyncCount() == 3
	}
	if !w.Until(20*core.Second, whole) {
		t.Fatalf("it has not got its copies: %+v", w.Nodes[4].Streams["s"])
	}
	for _, n := range w.Nodes[1:3] {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	for range 5 {
		if err := serves(w, w.Nodes[3], st, core.Second); err != nil {
			t.Fatal(err)
		}
	}
	w.Run(5 * core.Second)
	for _, n := range w.Nodes {
		w.check(n)
	}
	if len(w.diverged) > 0 {
		t.Errorf("%v", w.diverged)
	}
	if n := bodies(t, w, st.ID, 1)[0]; n != 10 {
		t.Errorf("%d of 10 records are there", n)
	}
	if docs := w.Nodes[3].Docs; len(docs) > 0 {
		for key := range docs {
			if strings.HasPrefix(key, "cluster/alone/") {
				t.Errorf("%s is left", key)
			}
		}
	}
}

// TestACopyThatGoesOnAloneKeepsWhatItHas, also what it was not told yet to be confirmed.
func TestACopyThatGoesOnAloneKeepsWhatItHas(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 5)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Majority(3), At: []core.NodeID{1, 2, 3}})
	ledEverywhere(w, "s")
	if err := serves(w, w.Nodes[0], st, core.Second); err != nil {
		t.Fatal(err)
	}
	w.Run(core.Second)
	l := w.wire(1, 3)
	l.cutAB, l.cutBA = true, true
	if err := serves(w, w.Nodes[0], st, core.Second); err != nil { // so the second node has it
		t.Fatal(err)
	}
	w.Nodes[0].Kill("test")
	w.Nodes[2].Kill("test")
	w.Run(5 * core.Second)
	var r core.Remains
	w.Nodes[1].Ask(&request.Remains{Name: "s", Done: func(x core.Remains, err error) { r = x }})
	w.Run(100 * core.Millisecond)
	if r.Held != 1 || r.End != 2 || r.Votes != 3 || len(r.Away) != 2 || r.Leader != 0 {
		t.Fatalf("the copy has %+v", r)
	}
	if err := elect(t, w, w.Nodes[1], "s", true); err != nil {
		t.Fatal(err)
	}
	if err := serves(w, w.Nodes[4], st, 10*core.Second); err != nil {
		t.Fatal(err)
	}
	w.Nodes[1].PowerCut() // and so it stays
	if err := w.Nodes[1].Start(); err != nil {
		t.Fatal(err)
	}
	w.Run(10 * core.Second)
	if n := bodies(t, w, st.ID, 2)[0]; n != 3 {
		t.Errorf("%d of 3 records are there", n)
	}
}
