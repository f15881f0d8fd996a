package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// TestAPreferredCopyLeadsAgainWhenItMay: once it is back, after the time that its operator named,
// or only when somebody asks for it.
func TestAPreferredCopyLeadsAgainWhenItMay(t *testing.T) {
	t.Parallel()
	const soon, late, never = "soon", "late", "never"
	times := map[string]core.Time{soon: core.Second, late: 20 * core.Second, never: -1}
	w := NewWorld(1, 3)
	w.opt.Return = func(stream string) core.Time { return times[stream] }
	startAll(t, w)
	for _, name := range []string{soon, late, never} {
		define(t, w, w.Nodes[0], core.Definition{Name: name, Policy: core.InSync(3, 1, core.FlushLazy),
			At: []core.NodeID{3, 1, 2}})
	}
	led := func(name string, by3 bool) func() bool {
		return func() bool { return w.Nodes[0].Streams[name].Leader == 3 == by3 }
	}
	ledEverywhere(w, never)
	w.Nodes[2].Kill("it is to lead again")
	for name := range times {
		if !w.Until(5*core.Second, led(name, false)) {
			t.Fatalf("%s is led by a node that is dead", name)
		}
	}
	if err := w.Nodes[2].Start(); err != nil {
		t.Fatal(err)
	}
	back := w.Now()
	for _, name := range []string{soon, late} {
		if !w.Until(40*core.Second, led(name, true)) {
			t.Fatalf("%s: %+v", name, w.Nodes[0].Streams[name])
		}
		if took := w.Now() - back; took < times[name] || took > times[name]+10*core.Second {
			t.Errorf("%s: its preferred copy leads after %d ms", name, took/core.Millisecond)
		}
	}
	w.Run(60 * core.Second)
	if led(never, true)() {
		t.Error("the preferred copy leads, and nobody asked for it")
	}
	w.Nodes[0].Ask(&request.Move{Name: never, To: []core.NodeID{3, 1, 2}, Done: func(err error) {
		if err != nil {
			t.Error(err)
		}
	}})
	if !w.Until(5*core.Second, led(never, true)) {
		t.Errorf("it was asked for: %+v", w.Nodes[0].Streams[never])
	}
}

// TestAGroupAtRestHasItsLeaderBackBeforeItIsUsed: its nodes were away one after another. Who uses
// it half a minute later meets the leader that it keeps.
func TestAGroupAtRestHasItsLeaderBackBeforeItIsUsed(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	var groups []*core.Stream
	leader := func(st *core.Stream) *Node { return w.Nodes[max(1, w.Nodes[0].Streams[st.Name].Leader)-1] }
	for i, at := range [][]core.NodeID{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}, {3, 2, 1}} {
		name := string(rune('a' + i))
		st := define(t, w, w.Nodes[0], core.Definition{Name: name, Policy: core.Majority(3), At: at})
		ledEverywhere(w, name)
		if i != 3 { // that one was never used
			w.Until(core.Second, func() bool { return batched(w, leader(st), st, 0) == nil })
		}
		groups = append(groups, st)
	}
	for _, n := range w.Nodes {
		n.Kill("one after another")
		w.Run(3 * core.Second)
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		w.Run(5 * core.Second)
	}
	w.Run(20 * core.Second)
	leaders := func() (ls [4]core.NodeID) {
		for i, st := range groups {
			ls[i] = w.Nodes[0].Streams[st.Name].Leader
		}
		return ls
	}
	want := [4]core.NodeID{1, 2, 3, 3}
	if got := leaders(); got != want {
		t.Errorf("at rest they are led by %v, not by %v", got, want)
	}
	for _, st := range groups {
		if !w.Until(5*core.Second, func() bool { return batched(w, leader(st), st, 1) == nil }) {
			t.Errorf("%s takes nothing", st.Name)
		}
	}
	for range 30 {
		w.Run(core.Second)
		if got := leaders(); got != want {
			t.Fatalf("in use they are led by %v, not by %v", got, want)
		}
	}
}
