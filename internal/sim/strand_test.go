package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// TestAChangeThatWouldDropTheLivingCopiesIsRefused while the one that stays is away: a mode, a number
// of copies, other nodes. Nothing changes then, and what is asked again later is done.
func TestAChangeThatWouldDropTheLivingCopiesIsRefused(t *testing.T) {
	t.Parallel()
	single, two, three := core.Single(core.FlushLazy), core.Majority(2), core.Majority(3)
	first := []core.NodeID{1}
	for _, c := range []struct {
		name   string
		policy core.Policy
		alter  core.Alteration
		move   []core.NodeID
	}{
		{"pair to single", core.Pair(2, 1, core.FlushLazy), core.Alteration{Policy: &single}, nil},
		{"pair to single at its home", core.Pair(2, 1, core.FlushLazy), core.Alteration{Policy: &single, At: first}, nil},
		{"primary to single", core.Primary(2, core.FlushLazy), core.Alteration{Policy: &single}, nil},
		{"primary to its home alone", core.Primary(2, core.FlushLazy), core.Alteration{}, first},
		{"majority to two copies", three, core.Alteration{Policy: &two}, nil},
		{"majority to its home alone", three, core.Alteration{}, first},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := start(t, 1, 3)
			st := define(t, w, w.Nodes[2], core.Definition{Name: "s", Policy: c.policy, At: []core.NodeID{1, 2, 3}[:c.policy.Copies]})
			ledEverywhere(w, "s")
			for range 5 {
				if err := serves(w, w.Nodes[2], st, core.Second); err != nil {
					t.Fatal(err)
				}
			}
			w.Run(3 * core.Second)
			w.Nodes[0].Kill("test")
			w.Run(200 * core.Millisecond)
			ask := func() (err error) {
				done := false
				told := func(e error) { err, done = e, true }
				if c.move != nil {
					w.Nodes[2].Ask(&request.Move{Name: "s", To: c.move, Done: told})
				} else {
					w.Nodes[2].Ask(&request.Alter{Name: "s", Args: &c.alter, Done: func(_ *core.Stream, e error) { told(e) }})
				}
				if !w.Until(5*core.Second, func() bool { return done }) {
					t.Fatal("no answer")
				}
				return err
			}
			if err := ask(); core.KindOf(err) != core.Refused {
				t.Errorf("it is answered: %v", err)
			}
			w.Run(2 * core.Second)
			if n := bodies(t, w, st.ID, 2)[0]; n != 5 {
				t.Errorf("the living copy has %d of 5 records", n)
			}
			if s := w.Nodes[2].Streams["s"]; len(s.Members) != c.policy.Copies || s.Policy != c.policy {
				t.Errorf("it is changed: %+v", s)
			}
			if err := w.Nodes[0].Start(); err != nil {
				t.Fatal(err)
			}
			w.Run(5 * core.Second)
			if err := ask(); err != nil {
				t.Errorf("with all copies there: %v", err)
			}
			if err := serves(w, w.Nodes[2], st, 5*core.Second); err != nil {
				t.Error(err)
			}
		})
	}
}
