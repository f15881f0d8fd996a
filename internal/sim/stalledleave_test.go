package sim

import (
	"reflect"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// TestReplicaOnStalledDiskIsNotLeftAlone checks that neither a move nor a drain drops the healthy replica of two.
func TestReplicaOnStalledDiskIsNotLeftAlone(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.InSync(2, 2, core.FlushEach), At: []core.NodeID{1, 2}})
	ledEverywhere(w, "s")
	define(t, w, w.Nodes[0], core.Definition{Name: "p", Policy: core.Primary(2, core.FlushEach), At: []core.NodeID{2, 1}})
	ledEverywhere(w, "p")
	w.Nodes[1].StallDisk()
	publish(w.Nodes[0], st, "x")
	w.Run(3 * core.Second)
	ask := func(a request.Request) (err error) {
		done := false
		reflect.ValueOf(a).Elem().FieldByName("Done").Set(reflect.ValueOf(func(e error) { err, done = e, true }))
		w.Nodes[0].Ask(a)
		if !w.Until(5*core.Second, func() bool { return done }) {
			t.Fatal("no answer")
		}
		return err
	}
	if err := ask(&request.Move{Name: "p", To: []core.NodeID{2}}); core.KindOf(err) != core.Refused {
		t.Errorf("move to the stalled node alone: %v", err)
	}
	for _, n := range []core.NodeID{3, 1} {
		if err := ask(&request.Operate{Args: &core.Operation{Drain: &core.Draining{Node: n, Fewer: true}}}); err != nil {
			t.Fatal(err)
		}
	}
	var left core.Leaving
	w.Nodes[0].Ask(&request.Leaving{Node: 1, Done: func(l core.Leaving, _ error) { left = l }})
	w.Run(5 * core.Second)
	now := w.Nodes[0].Streams["s"]
	if left.Held != 2 || now.To != nil || !slices.ContainsFunc(now.Members, func(m core.Member) bool { return m.Node == 1 }) {
		t.Errorf("after the drain: %+v, members %v, moving to %v", left, now.Members, now.To)
	}
}
