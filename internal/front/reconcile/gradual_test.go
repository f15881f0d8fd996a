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
			s := &core.Stream{Definition: core.Definition{Policy: c.from, Labels: ModeOf(c.from).Labels(nil)}}
			step := func(inSync int, want core.Policy) {
				s.Members = make([]core.Member, 3)
				for i := range inSync {
					s.Members[i].InSync = true
				}
				target := Target{Mode: ModeOf(c.to), Policy: c.to}
				target.useInterimMode(clusterA, s, func() []core.NodeInfo { return nodes })
				converge(t, clusterA, s, target)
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

func TestConversionToRaftWaitsForAThirdVoter(t *testing.T) {
	up, down := core.NodeInfo{Alive: true}, core.NodeInfo{}
	for name, c := range map[string]struct {
		nodes             []core.NodeInfo
		byDefault, toRaft bool
	}{
		"third node is down":       {[]core.NodeInfo{up, up, down}, false, false},
		"two nodes, by default":    {[]core.NodeInfo{up, up}, true, false},
		"two nodes, on request":    {[]core.NodeInfo{up, up}, false, true},
		"two nodes with a witness": {[]core.NodeInfo{up, up, {Alive: true, Witness: true}}, true, true},
	} {
		s := &core.Stream{Definition: core.Definition{Policy: mirror(2), Labels: ModeOf(mirror(2)).Labels(nil)},
			Members: []core.Member{{InSync: true}, {InSync: true}}}
		goal := Target{Mode: ModeOf(core.Majority(3)), Policy: core.Majority(3), Gradual: c.byDefault}
		step := goal
		step.useInterimMode(clusterA, s, func() []core.NodeInfo { return c.nodes })
		converge(t, clusterA, s, step)
		if s.Policy.Raft() != c.toRaft || goal.Pending(s, c.nodes) {
			t.Errorf("%s: the policy is %+v, and another step is pending: %t", name, s.Policy, goal.Pending(s, c.nodes))
		}
	}
}
