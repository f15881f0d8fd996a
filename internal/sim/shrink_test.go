package sim

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// TestAGroupServesThoughMostOfItsCopiesLeave at once: they vote until the group has let them go.
func TestAGroupServesThoughMostOfItsCopiesLeave(t *testing.T) {
	t.Parallel()
	one := core.Majority(1)
	for _, c := range []struct {
		to    []core.NodeID
		alter *core.Alteration
	}{{to: []core.NodeID{1}}, {to: []core.NodeID{4, 5}}, {to: []core.NodeID{4, 5, 6}}, {alter: &core.Alteration{Policy: &one}}} {
		t.Run(fmt.Sprint(c.to), func(t *testing.T) {
			t.Parallel()
			w := start(t, 1, 6)
			st := define(t, w, w.Nodes[5], core.Definition{Name: "s", Policy: core.Majority(3), At: []core.NodeID{2, 1, 3}})
			ledEverywhere(w, "s")
			if err := serves(w, w.Nodes[5], st, core.Second); err != nil {
				t.Fatal(err)
			}
			if c.alter != nil {
				w.Nodes[5].Ask(&request.Alter{Name: "s", Args: c.alter, Done: func(*core.Stream, error) {}})
			} else {
				w.Nodes[5].Ask(&request.Move{Name: "s", To: c.to, Done: func(error) {}})
			}
			want := max(len(c.to), 1)
			there := func() bool {
				s := w.Nodes[5].Streams["s"]
				return len(s.Members) == want && s.InSyncCount() == want && s.Leader != 0 &&
					slices.ContainsFunc(s.Members, func(m core.Member) bool { return m.Node == s.Leader })
			}
			if !w.Until(20*core.Second, there) {
				t.Fatalf("it is not at %v: %+v", c.to, w.Nodes[5].Streams["s"])
			}
			for range 3 {
				if err := serves(w, w.Nodes[4], st, 2*core.Second); err != nil {
					t.Fatal(err)
				}
			}
			if !w.Until(30*core.Second, func() bool {
				n := 0
				for _, node := range w.Nodes {
					for _, d := range node.sh.Digests() {
						if d.Name == "s" {
							n++
						}
					}
				}
				return n == want
			}) {
				t.Error("copies stay that are not wanted")
			}
		})
	}
}

// TestShrinkingGroupRemovesTheVoterThatIsDownFirst takes a stream and the cluster metadata from three voters to one
// while each of the other two in turn is down. The remaining two must not be the leader and the one that is down.
func TestShrinkingGroupRemovesTheVoterThatIsDownFirst(t *testing.T) {
	t.Parallel()
	for _, down := range []core.NodeID{2, 3} {
		t.Run(fmt.Sprint("node ", down), func(t *testing.T) {
			t.Parallel()
			w := start(t, 1, 3)
			n := w.Nodes[0]
			st := define(t, w, n, core.Definition{Name: "s", Policy: core.Majority(3), At: []core.NodeID{1, 2, 3}})
			ledEverywhere(w, "s")
			if err := serves(w, n, st, core.Second); err != nil {
				t.Fatal(err)
			}
			w.Nodes[down-1].Kill("test")
			w.Run(3 * core.Second)
			succeeds := func(err error) {
				if err != nil {
					t.Error(err)
				}
			}
			n.Ask(&request.Move{Name: "s", To: []core.NodeID{1}, Done: succeeds})
			w.Run(3 * core.Second)
			n.Ask(&request.Operate{Args: &core.Operation{Drain: &core.Draining{Node: down}}, Done: succeeds})
			w.Run(20 * core.Second)
			if err := serves(w, n, st, 5*core.Second); err != nil {
				t.Errorf("the stream is unavailable: %v", err)
			}
			put(t, w, n, core.Change{Key: "key", Value: []byte("the metadata has a leader")})
		})
	}
}

// TestDrainedNodeKeepsItsVoteDuringMaintenance drains one of three nodes, whose replicas have nowhere to go.
func TestDrainedNodeKeepsItsVoteDuringMaintenance(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	n := w.Nodes[1]
	define(t, w, n, core.Definition{Name: "s", Policy: core.Majority(3)})
	n.Ask(&request.Operate{Args: &core.Operation{Drain: &core.Draining{Node: 3}}, Done: func(error) {}})
	w.Run(5 * core.Second)
	w.Nodes[2].Kill("maintenance")
	w.Run(30 * core.Second)
	if err := w.Nodes[2].Start(); err != nil {
		t.Fatal(err)
	}
	w.Run(5 * core.Second)
	if i := slices.IndexFunc(n.Infos, func(i core.NodeInfo) bool { return !i.Voter }); i >= 0 {
		t.Fatalf("node %d has lost its vote", n.Infos[i].Node)
	}
	w.Nodes[0].Kill("test")
	put(t, w, n, core.Change{Key: "key", Value: []byte("the metadata has a leader")})
}
