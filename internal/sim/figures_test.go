package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// TestFiguresComeFromTheLeaderAlone asks all nodes for theirs, at once and after a rest.
func TestFiguresComeFromTheLeaderAlone(t *testing.T) {
	t.Parallel()
	for name, p := range map[string]core.Policy{"majority": core.Majority(3), "mirror": core.Mirror(3, core.FlushEach),
		"single": core.Single(core.FlushEach)} {
		w, st := withQueue(t, p, 1, 2, 3)
		fill(t, w, w.Nodes[0], st.ID, 100)
		c := attach(t, w, w.Nodes[1], st, 7, 3, false)
		w.Until(core.Second, func() bool { return len(c.hold) == 3 })
		want := core.Figures{Stream: st.ID, Committed: 100, Queue: true, Ready: 97, Lent: 3, Consumers: 1}
		for _, rest := range []core.Time{0, longRest} {
			w.Run(rest)
			var told []core.Figures
			asked := 0
			for _, n := range w.Nodes {
				n.Ask(&request.Figures{Done: func(all []core.Figures) {
					asked++
					for _, f := range all {
						if f.Stream == st.ID {
							told = append(told, f)
						}
					}
				}})
			}
			w.Until(core.Second, func() bool { return asked == len(w.Nodes) })
			for i := range told {
				if told[i].Waiting <= 0 {
					t.Errorf("%s: its messages weigh %d bytes", name, told[i].Waiting)
				}
				told[i] = core.Figures{Stream: told[i].Stream, Start: told[i].Start, Committed: told[i].Committed, Lag: told[i].Lag,
					Queue: told[i].Queue, Ready: told[i].Ready, Lent: told[i].Lent, Consumers: told[i].Consumers}
			}
			if len(told) != 1 || told[0] != want {
				t.Errorf("%s, after %v: %+v, should be %+v", name, rest, told, want)
			}
		}
	}
}
