package reconcile

import (
	"testing"

	"trine/internal/core"
)

func TestGradualChangeWaitsForTheNewReplicas(t *testing.T) {
	const lazy, each = core.FlushLazy, core.FlushEach
	for name, c := range map[string]struct{ from, interim, to core.Policy }{
		"to Raft":             {core.Single(lazy), core.Mirror(3, each), core.Majority(3)},
		"to a higher minimum": {core.InSync(1, 1, lazy), core.InSync(3, 1, lazy), core.InSync(3, 2, lazy)},
	} {
		for _, alive := range []int{2, 3} {
			nodes := []core.NodeInfo{{Alive: true}, {Alive: true}, {Alive: alive == 3}, {Alive: true, Witness: true}}
			s := &core.Stream{Definition: core.Definition{Policy: c.from, Labels: ModeOf(c.from).Labels(raised, nil)}}
			step := func(inSync int, want core.Policy) {
				s.Members = make([]core.Member, 3)
				for i := range inSync {
					s.Members[i].InSync = true
				}
				target := Target{Mode: ModeOf(c.to), Policy: c.to, Gradual: true}
				target.useInterimMode(raised, s, func() []core.NodeInfo { return nodes })
				converge(t, raised, s, target)
				if s.Policy != want || InInterimMode(s) != (want == c.interim) {
					t.Errorf("%s, %d of %d replicas in sync: got %+v with labels %s, want %+v", name, inSync, alive, s.Policy, s.Labels, want)
				}
			}
			for inSync := 1; inSync < alive; inSync++ {
				step(inSync, c.interim)
			}
			step(alive, c.to)
			step(1, c.to) // a later failure changes nothing
		}
	}
}
