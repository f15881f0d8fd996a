package sim

import (
	"slices"
	"strconv"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// shardedWorld returns a running cluster of three nodes that all have data shards.
func shardedWorld(t *testing.T) *World {
	for seed := uint64(shardedSeeds); ; seed++ {
		r := &runner{w: NewWorld(seed, 3)}
		if !r.begin() {
			t.Fatal(r.broken)
		}
		if !slices.ContainsFunc(r.w.Nodes, func(n *Node) bool { return len(n.loops) == 0 }) {
			r.w.Run(core.Second)
			return r.w
		}
	}
}

func TestSyncForSeesEveryEarlierChangeAndKeepsItsOrder(t *testing.T) {
	t.Parallel()
	w := shardedWorld(t)
	w.SetLatency(1, 3, 3*core.Millisecond)
	committed, asked, answered := 0, map[core.NodeID]int{}, map[core.NodeID]int{}
	syncOn := func(n *Node) {
		want, number := committed, asked[n.ID]
		asked[n.ID]++
		n.Ask(&request.Sync{For: 7, Done: func(err error) {
			if got, _ := strconv.Atoi(string(n.Docs["counter"].Value)); err != nil || got < want || answered[n.ID] != number {
				t.Fatalf("node %d, call %d after %d answers: counter %d, want at least %d; error %v",
					n.ID, number, answered[n.ID], got, want, err)
			}
			answered[n.ID]++
		}})
	}
	// While a node is isolated, the others elect a leader if necessary, and continue to change the metadata.
	for _, isolated := range []core.NodeID{0, 1, 2, 3} {
		if isolated != 0 {
			w.Isolate(isolated)
		}
		for range 5 {
			next := committed + 1
			w.Nodes[isolated%3].Ask(&request.Put{Changes: []core.Change{{Key: "counter", Value: []byte(strconv.Itoa(next))}},
				Done: func(_ core.Revision, err error) {
					if err != nil {
						t.Fatal(err)
					}
					committed = next
					for _, n := range slices.Concat(w.Nodes, w.Nodes) {
						syncOn(n)
					}
				}})
			if !w.Until(10*core.Second, func() bool { return committed == next }) {
				t.Fatalf("change %d was not committed", next)
			}
		}
		w.Repair()
		w.Run(3 * core.Second)
	}
	for _, n := range w.Nodes {
		if answered[n.ID] != asked[n.ID] {
			t.Errorf("node %d answered %d of %d calls", n.ID, answered[n.ID], asked[n.ID])
		}
	}
	if len(w.diverged) > 0 {
		t.Error(w.diverged)
	}
}

func TestSyncForNeedsNoControlStepsAndSharesRequests(t *testing.T) {
	t.Parallel()
	w := shardedWorld(t)
	const calls = 200
	controlSteps := func() (sum int) {
		for _, n := range w.Nodes {
			sum += n.controlSteps
		}
		return sum
	}
	for _, n := range w.Nodes {
		answered, before := 0, controlSteps()
		var next func(error)
		next = func(err error) {
			if err != nil {
				t.Fatal(err)
			}
			if answered++; answered < calls {
				n.Ask(&request.Sync{For: 7, Done: next})
			}
		}
		n.Ask(&request.Sync{For: 7, Done: next})
		// Heartbeats take control steps too.
		if !w.Until(core.Second, func() bool { return answered == calls }) || controlSteps()-before > calls/2 {
			t.Errorf("node %d: %d consecutive calls took %d control steps", n.ID, answered, controlSteps()-before)
		}

		before = w.steps
		for range calls {
			n.Ask(&request.Sync{For: 7, Done: next})
		}
		if !w.Until(core.Second, func() bool { return answered == 2*calls }) || w.steps-before > calls/4 {
			t.Errorf("node %d: %d concurrent calls took %d steps", n.ID, answered-calls, w.steps-before)
		}
	}
}
