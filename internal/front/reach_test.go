package front

import (
	"slices"
	"testing"

	"trine/internal/core"
)

// voters returns n running voters, of which the first is this node.
func voters(n int) (nodes []core.NodeInfo) {
	for i := range n {
		nodes = append(nodes, core.NodeInfo{Peer: core.Peer{Node: core.NodeID(i + 1)}, Alive: true, Voter: true, Self: i == 0})
	}
	return nodes
}

// observeFor shows a tracker the same nodes every 100 ms, and returns its last result.
func observeFor(t *ReachTracker, now *core.Time, d core.Time, nodes []core.NodeInfo) (r *Reach) {
	for end := *now + d; *now < end; *now += 100 * core.Millisecond {
		r = t.Observe(*now, nodes, core.Second)
	}
	return r
}

func TestRepeatedShortInterruptionsAreNotReported(t *testing.T) {
	for name, interrupt := range map[string]func(*core.NodeInfo){
		"no lease":    func(n *core.NodeInfo) { n.Doubted = true },
		"isolated":    func(n *core.NodeInfo) { n.Health.Isolated = true },
		"unreachable": func(n *core.NodeInfo) { n.Health.Unreachable = []core.NodeID{2} },
	} {
		var tracker ReachTracker
		now, interrupted := core.Second, voters(3)
		interrupt(&interrupted[0])
		for range 5 {
			if r := observeFor(&tracker, &now, 600*core.Millisecond, interrupted); r != nil {
				t.Fatalf("%s for 500 ms: got %+v, want nil", name, r)
			}
			observeFor(&tracker, &now, 100*core.Millisecond, voters(3))
		}
		if name == "no lease" && observeFor(&tracker, &now, rejoinWait, interrupted) != nil {
			t.Fatal("a node that reaches a majority has no time to rejoin")
		}
		r := observeFor(&tracker, &now, 2*core.Second, interrupted)
		if r == nil {
			t.Fatalf("%s for 2 s is not reported", name)
		}
		if later := observeFor(&tracker, &now, core.Second, interrupted); later.Since != r.Since {
			t.Errorf("%s: Since moved from %d to %d", name, r.Since, later.Since)
		}
		if r := tracker.Observe(now, voters(3), core.Second); r != nil {
			t.Errorf("%s, after the repair: got %+v, want nil", name, r)
		}
	}
}

func TestReachTellsWhichStreamsAreServed(t *testing.T) {
	stream := func(p core.Policy, leader core.NodeID) *core.Stream {
		return &core.Stream{Definition: core.Definition{Policy: p}, Leader: leader}
	}
	single := core.Single(core.FlushEach)
	streams := []*core.Stream{stream(single, 1), stream(single, 2), stream(single, 3), stream(single, 0),
		stream(core.Majority(3), 1), stream(core.Mirror(3, core.FlushEach), 2), stream(core.Majority(3), 3),
		stream(core.Pair(2, 1, core.FlushEach), 1), stream(core.Pair(2, 1, core.FlushEach), 1)}
	streams[7].Members = []core.Member{{Node: 1, InSync: true}, {Node: 3, InSync: true}}
	streams[8].Members = []core.Member{{Node: 1, InSync: true}, {Node: 3}}
	for _, c := range []struct {
		name       string
		size       int
		change     func(n []core.NodeInfo)
		served     []int // indexes into streams
		quorumLost bool
	}{
		{"cut off", 3, func(n []core.NodeInfo) { n[0].Health.Isolated = true }, []int{0, 3, 8}, false},
		{"cut between two", 3, func(n []core.NodeInfo) { n[0].Health.Unreachable = []core.NodeID{2} }, []int{0, 2, 3, 4, 6, 7, 8}, false},
		{"one peer stopped, the other silent", 3, func(n []core.NodeInfo) { n[0].Health.Isolated, n[1].Gone = true, true }, []int{0, 3, 8}, true},
		{"cut off while a peer is stopped", 3, func(n []core.NodeInfo) {
			n[0].Health.Isolated, n[1].Gone, n[1].Unanswered = true, true, true
		}, []int{0, 3, 8}, false},
		{"both peers stopped and switched off", 3, func(n []core.NodeInfo) {
			n[0].Health.Isolated, n[1].Gone, n[1].Unanswered, n[2].Gone, n[2].Unanswered = true, true, true, true, true
		}, []int{0, 3, 8}, true},
		{"one of two voters", 2, func(n []core.NodeInfo) { n[0].Health.Isolated = true }, []int{0, 3, 8}, true},
		{"minority of two", 5, func(n []core.NodeInfo) { n[0].Health.Isolated, n[1].Health.Isolated = true, true }, []int{0, 1, 3, 8}, false},
		{"minority of two, a third stopped", 5, func(n []core.NodeInfo) {
			n[0].Health.Isolated, n[1].Health.Isolated, n[4].Gone = true, true, true
		}, []int{0, 1, 3, 8}, true},
	} {
		nodes, now := voters(c.size), core.Second
		c.change(nodes)
		r := observeFor(&ReachTracker{}, &now, 2*core.Second, nodes)
		if r.QuorumLost != c.quorumLost {
			t.Errorf("%s: QuorumLost = %v", c.name, r.QuorumLost)
		}
		for i, s := range streams {
			if int(s.Leader) <= c.size && r.Serves(s) != slices.Contains(c.served, i) {
				t.Errorf("%s: Serves(%s led by node %d) = %v", c.name, s.Policy.Mode(), s.Leader, r.Serves(s))
			}
		}
	}
}
