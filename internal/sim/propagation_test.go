package sim

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// settledWorld returns a running cluster of three nodes, and those nodes with the metadata leader first.
func settledWorld(t *testing.T, seed uint64) (*World, []*Node) {
	r := &runner{w: NewWorld(seed, 3)}
	if !r.begin() {
		t.Fatal(r.broken)
	}
	r.w.Run(3 * core.Second)
	t.Cleanup(func() {
		if len(r.w.diverged) > 0 {
			t.Error(r.w.diverged)
		}
	})
	leader := slices.IndexFunc(r.w.Nodes, func(n *Node) bool { return n.info(n.ID).Leads })
	return r.w, slices.Concat(r.w.Nodes[leader:], r.w.Nodes[:leader])
}

func TestOneFaultyNodeDelaysChangesByLittleMoreThanTheFailureTimeout(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		disturb func(w *World, proposer, other *Node)
		limit   core.Time
	}{
		"healthy": {func(*World, *Node, *Node) {}, 20 * core.Millisecond},
		"killed":  {func(_ *World, _, n *Node) { n.Kill("test") }, 200 * core.Millisecond},
		"paused":  {func(_ *World, _, n *Node) { n.Pause() }, 1300 * core.Millisecond},
		"distant": {func(w *World, _, n *Node) {
			for _, other := range w.Nodes {
				if other != n {
					w.SetLatency(n.ID, other.ID, 100*core.Millisecond)
				}
			}
		}, 500 * core.Millisecond},
		"broken link": {func(w *World, p, n *Node) {
			w.Disconnect(p.ID, n.ID)
			w.Run(5 * core.Second)
		}, 300 * core.Millisecond},
	} {
		w, nodes := settledWorld(t, 1)
		c.disturb(w, nodes[1], nodes[2])
		confirmed := 0
		for range 50 { // they share their wait
			nodes[1].changeMetadata(func(err error) {
				if err == nil {
					confirmed++
				}
			})
		}
		if !w.Until(c.limit, func() bool { return confirmed == 50 }) {
			t.Errorf("%s: %d of 50 changes were confirmed within %d ms", name, confirmed, c.limit/core.Millisecond)
		}
		nodes[2].Resume()
		w.Run(3 * core.Second)
	}
}

func TestNodeThatLagsWithALeaseStopsBeingCurrent(t *testing.T) {
	t.Parallel()
	w, nodes := settledWorld(t, 1)
	lagging := nodes[2]
	for _, from := range nodes[:2] {
		w.StallConnection(from.ID, lagging.ID, 1) // heartbeats still arrive
	}
	confirmed := false
	nodes[0].changeMetadata(func(err error) { confirmed = err == nil })
	if !w.Until(1300*core.Millisecond, func() bool { return confirmed }) {
		t.Fatal("the change was not confirmed")
	}
	if _, applied := lagging.Docs[orderKey]; applied || !lagging.sh.LeaseValid(lagging.now().Mono) {
		t.Fatal("the node must lack the change and have its lease")
	}
	if f := lagging.order.freshness; f.CurrentUntil > lagging.now().Mono || !f.Waits {
		t.Errorf("the node serves its clients: %+v", f)
	}
}

func TestOnlyAnIsolatedNodeGivesUpWaitingForMetadata(t *testing.T) {
	t.Parallel()
	w, nodes := settledWorld(t, 1)
	n := nodes[2]
	stale := func() bool { return n.order.freshness.Stale }
	current := func() bool { return n.order.freshness.CurrentUntil > n.now().Mono && !stale() }
	for _, pause := range []core.Time{3 * core.Second, 10 * core.Second, 30 * core.Second} {
		n.Pause()
		w.Run(pause)
		n.Resume()
		if w.Until(2*core.Second, stale) || !current() {
			t.Errorf("2 s after a pause of %d s: %+v", pause/core.Second, n.order.freshness)
		}
	}
	w.Isolate(n.ID)
	if w.Run(1200 * core.Millisecond); !stale() || n.order.freshness.Waits {
		t.Errorf("isolated: %+v", n.order.freshness)
	}
	w.Run(5 * core.Second)
	w.Repair()
	if !w.Until(5*core.Second, func() bool { return n.order.freshness.Waits }) || !stale() {
		t.Errorf("clients must wait again while the node rejoins: %+v", n.order.freshness)
	}
	if !w.Until(5*core.Second, current) {
		t.Errorf("after the repair: %+v", n.order.freshness)
	}
}

func TestConfirmationOfAnotherNodesChangeNeedsNoHeartbeat(t *testing.T) {
	t.Parallel()
	w, nodes := settledWorld(t, 1)
	for range 10 {
		confirmed := false
		nodes[0].changeMetadata(func(error) {
			nodes[1].Ask(&request.Confirm{Done: func(err error) { confirmed = err == nil }})
		})
		if !w.Until(20*core.Millisecond, func() bool { return confirmed }) || nodes[1].order.freshness.Confirmed < w.confirmed {
			t.Fatalf("revision %d is not confirmed: %+v", w.confirmed, nodes[1].order.freshness)
		}
	}
}

func TestOwnedStreamOutlivesOnlyAShortSilence(t *testing.T) {
	t.Parallel()
	kill := func(n *Node) { n.Kill("test") }
	for name, c := range map[string]struct {
		pause  core.Time
		then   func(*Node)
		within core.Time
		kept   bool
	}{
		"short pause":          {10 * core.Second, (*Node).Resume, 2 * core.SuspensionLimit, true},
		"long pause":           {core.SuspensionLimit, func(*Node) {}, 1500 * core.Millisecond, false},
		"killed":               {0, kill, 500 * core.Millisecond, false},
		"killed while stopped": {3 * core.Second, kill, 2 * core.Second, false},
	} {
		for i := range 2 { // the metadata leader, and a follower
			w, nodes := settledWorld(t, 1)
			owner, observer := nodes[i], nodes[2]
			owner.Ask(&request.Define{Args: &core.Definition{Name: "owned", Policy: core.Single(core.FlushLazy), At: []core.NodeID{owner.ID},
				Owner: core.Owner{Node: owner.ID, Incarnation: owner.self.Incarnation, Conn: 1}}, Done: func(*core.Stream, error) {}})
			w.Run(core.Second)
			owner.Pause()
			w.Run(c.pause)
			if info := observer.info(owner.ID); observer.Streams["owned"] == nil || info.Suspended != (c.pause > 0) {
				t.Errorf("%s: after the pause, the stream is %v and the node %+v", name, observer.Streams["owned"], info)
			}
			c.then(owner)
			if removed := w.Until(c.within, func() bool { return observer.Streams["owned"] == nil }); removed == c.kept {
				t.Errorf("%s of node %d: removed = %t", name, owner.ID, removed)
			}
		}
	}
}
