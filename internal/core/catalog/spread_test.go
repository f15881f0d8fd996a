package catalog

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/planner"
)

// loadedCluster is three nodes, of which the first two have six other streams each.
type loadedCluster struct {
	story
	t *testing.T
}

func newLoadedCluster(t *testing.T, version int) *loadedCluster {
	l := &loadedCluster{story{c: New(1, []core.Member{{Node: 1, Disk: 16, InSync: true}})}, t}
	l.must(Raise(core.Raise{To: version}))
	for n := 1; n <= 3; n++ {
		l.join(n)
	}
	for i := range 12 {
		l.must(Put(core.Peer{}, []core.Change{{Define: &core.Definition{Name: fmt.Sprint("other", i),
			Policy: core.Single(core.FlushEach), At: []core.NodeID{core.NodeID(1 + i%2)}}}}))
	}
	return l
}

func (l *loadedCluster) must(command []byte) {
	l.t.Helper()
	if err := Outcome("apply", l.c.Apply(l.c.Applied()+1, command)); err != nil {
		l.t.Fatal(err)
	}
	admitAtOnce(l.c)
}

func (l *loadedCluster) join(n int) {
	l.must(Register(core.Peer{Node: core.NodeID(n), Disk: core.DiskID(n * 16), Incarnation: core.Incarnation(n)}, Registration{}))
}

func (l *loadedCluster) addPartitions(from, to int, policy core.Policy) {
	var changes []core.Change
	for i := from; i < to; i++ {
		changes = append(changes, core.Change{Define: &core.Definition{Name: fmt.Sprint("p/clicks/", i), Policy: policy}})
	}
	l.must(Put(core.Peer{}, changes))
}

func (l *loadedCluster) balance() {
	l.t.Helper()
	for range 200 {
		a, any := planner.Plan(l.c.View(), planning(l.c))
		if !any {
			return
		}
		l.must(Arrange(a))
		l.settle(l.t)
	}
	l.t.Fatalf("balancing does not end:\n%s", l.c.Describe())
}

// perNode returns the topic's preferred leaders and replicas on each node.
func (l *loadedCluster) perNode() (leaders, replicas []int) {
	leaders, replicas = make([]int, len(l.c.nodeIDs)), make([]int, len(l.c.nodeIDs))
	l.c.names.Each("p/clicks/", func(_ string, st *stream) {
		leaders[st.Members[0].Node-1]++
		for _, m := range st.Members {
			replicas[m.Node-1]++
		}
	})
	return leaders, replicas
}

func (l *loadedCluster) wantEven(when string) {
	l.t.Helper()
	leaders, replicas := l.perNode()
	if slices.Max(leaders)-slices.Min(leaders) > 1 || slices.Max(replicas)-slices.Min(replicas) > 1 {
		l.t.Errorf("%s: leaders %v, replicas %v", when, leaders, replicas)
	}
}

func TestPartitionsAreSpreadOverUnevenlyLoadedNodes(t *testing.T) {
	for _, policy := range []core.Policy{core.InSync(1, 1, core.FlushLazy), core.InSync(2, 1, core.FlushLazy),
		core.InSync(3, 2, core.FlushLazy), core.Majority(3)} {
		t.Run(fmt.Sprint(policy.Mode(), policy.Copies), func(t *testing.T) {
			l := newLoadedCluster(t, int(ruleTopicSpread))
			l.addPartitions(0, 7, policy)
			l.wantEven("created")
			l.addPartitions(7, 12, policy)
			l.wantEven("partitions added")
			l.balance()
			l.wantEven("balanced")
			l.join(4)
			l.balance()
			l.wantEven("node added")
		})
	}
}

// Nodes of earlier releases compute the placement too, so it must not change while they may run.
func TestPlacementIgnoresTopicsBeforeItsClusterVersion(t *testing.T) {
	l := newLoadedCluster(t, int(ruleTopicSpread)-1)
	l.addPartitions(0, 6, core.InSync(3, 2, core.FlushLazy))
	if leaders, _ := l.perNode(); !slices.Equal(leaders, []int{0, 0, 6}) {
		t.Errorf("leaders %v, want those of cluster version 4: [0 0 6]", leaders)
	}
	l.balance()
	l.wantEven("balanced")
}
