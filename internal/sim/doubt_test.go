package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// silence cuts a node off from all others, both ways; what is sent waits until that ends.
func silence(w *World, n core.NodeID, cut bool) {
	for _, o := range w.Nodes {
		if o.ID != n {
			w.cut(n, o.ID, cut)
		}
	}
}

func (w *World) cut(a, b core.NodeID, is bool) {
	l := w.wire(a, b)
	if l.cutAB, l.cutBA = is, is; !is {
		l.heal()
	}
}

// TestAPausedNodeIsDoubtedBeforeItIsHeldDead: clients are to be told of other nodes
// when their requests to the paused one time out, which is before others lead.
func TestAPausedNodeIsDoubtedBeforeItIsHeldDead(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	w.Run(core.Second)
	w.Nodes[1].Pause()
	for _, n := range []*Node{w.Nodes[0], w.Nodes[2]} {
		if !w.Until(core.Second, func() bool { return n.info(2).Doubted }) || !n.info(2).Alive {
			t.Fatalf("node %d of the paused node: %+v", n.ID, n.info(2))
		}
		if n.info(n.ID).Doubted || n.info(4-n.ID).Doubted {
			t.Errorf("node %d doubts those that it hears: %+v", n.ID, n.Infos)
		}
	}
	w.Nodes[1].Resume()
	if !w.Until(10*core.Second, func() bool {
		for _, n := range w.Nodes {
			for _, i := range n.Infos {
				if i.Doubted || !i.Alive {
					return false
				}
			}
		}
		return true
	}) {
		t.Fatalf("somebody is doubted still: %+v", w.Nodes[0].Infos)
	}
}

// TestANodeThatIsCutOffDoubtsItselfAndNoOther: a client that asks it is to find the
// others by it.
func TestANodeThatIsCutOffDoubtsItselfAndNoOther(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	w.Run(core.Second)
	silence(w, 2, true)
	n := w.Nodes[1]
	if !w.Until(core.Second, func() bool { return n.info(2).Doubted }) {
		t.Fatalf("it does not doubt itself: %+v", n.Infos)
	}
	for end := w.Now() + 4*core.Second; w.Now() < end; w.Run(50 * core.Millisecond) {
		if !n.info(2).Doubted || n.info(1).Doubted || n.info(3).Doubted {
			t.Fatalf("%d ms before the cut ends: %+v", (end-w.Now())/core.Millisecond, n.Infos)
		}
	}
	silence(w, 2, false)
	if !w.Until(10*core.Second, func() bool { return !n.info(2).Doubted && n.Member }) {
		t.Fatalf("it doubts itself still: %+v", n.Infos)
	}
}

// TestALeaderThatHearsNobodyAnswersForItselfNoLonger: its lease lasts longer, but what
// it alone has is lost if others lead next.
func TestALeaderThatHearsNobodyAnswersForItselfNoLonger(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.InSync(3, 2, core.FlushLazy),
		At: []core.NodeID{2, 1, 3}})
	n := w.Nodes[1]
	if !w.Until(5*core.Second, func() bool { s := n.Streams["s"]; return s != nil && s.Leader == 2 && !n.info(2).Doubted }) {
		t.Fatal("node 2 does not lead with a lease")
	}
	w.Run(200 * core.Millisecond) // the lease is its first: what was agreed before is asked once
	var before, during outcome
	send := func(o *outcome) {
		n.Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, Batch: batch(t, "x"), Here: true,
			Ack: core.AckLeader, WaitMax: 20 * core.Second, To: o}}})
		w.Until(50*core.Millisecond, func() bool { return len(o.errs) == 1 })
	}
	if send(&before); len(before.errs) != 1 || before.errs[0] != nil {
		t.Fatalf("while all is well: %v", before.errs)
	}
	silence(w, 2, true)
	if !w.Until(core.Second, func() bool { return n.info(2).Doubted }) {
		t.Fatal("it hears nobody and does not doubt itself")
	}
	if send(&during); len(during.errs) != 0 {
		t.Fatalf("cut off it answers %v", during.errs)
	}
	silence(w, 2, false) // in time: nobody was elected, and the answer leaves
	if !w.Until(core.Second, func() bool { return len(during.errs) == 1 }) || during.errs[0] != nil {
		t.Errorf("after the cut: %v", during.errs)
	}
}

// TestALeaderWithoutItsLeaseTakesNoBatchOfAClient: nothing is appended that the next
// leader may not have, and the client is told at once to look for that.
func TestALeaderWithoutItsLeaseTakesNoBatchOfAClient(t *testing.T) {
	t.Parallel()
	for name, p := range map[string]core.Policy{"insync": core.InSync(3, 2, core.FlushLazy),
		"majority": core.Majority(3)} {
		w := start(t, 1, 3)
		st := define(t, w, w.Nodes[0], core.Definition{Name: name, Policy: p, At: []core.NodeID{2, 1, 3}})
		n := w.Nodes[1]
		if !w.Until(5*core.Second, func() bool { s := n.Streams[name]; return s != nil && s.Leader == 2 && !n.info(2).Doubted }) {
			t.Fatalf("%s: node 2 does not lead with a lease", name)
		}
		send := func() *outcome {
			var o outcome
			n.Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, Batch: batch(t, "x"), Here: true,
				Ack: core.AckCommit, WaitMax: 20 * core.Second, To: &o}}})
			w.Until(100*core.Millisecond, func() bool { return len(o.errs) == 1 })
			return &o
		}
		if o := send(); len(o.errs) != 1 || o.errs[0] != nil {
			t.Fatalf("%s: while all is well: %v", name, o.errs)
		}
		silence(w, 2, true)
		w.Run(1100 * core.Millisecond)
		if o := send(); len(o.errs) != 1 || core.KindOf(o.errs[0]) != core.NotLeader &&
			core.KindOf(o.errs[0]) != core.NoLeader {
			t.Errorf("%s: without a lease: %v", name, o.errs)
		}
	}
}

// TestANodeThatIsFencedHasNoLease: one voter has long held a node dead, and hears it again
// while it cannot say so; another comes to hold it dead too, and fences it on the word of both.
func TestANodeThatIsFencedHasNoLease(t *testing.T) {
	t.Parallel()
	for _, apart := range []core.Time{300, 600, 700, 800} { // from half a second on the other gives it a lease
		w := start(t, 1, 3)
		w.Run(core.Second)
		w.cut(2, 3, true)
		w.Run(1200 * core.Millisecond)
		w.cut(1, 3, true)
		w.Run(800 * core.Millisecond)
		w.cut(1, 2, true)
		w.cut(2, 3, false)
		w.Run(apart * core.Millisecond)
		leased := !w.Nodes[2].info(3).Doubted
		w.cut(1, 2, false)
		if !w.Until(2*core.Second, func() bool { return !w.Nodes[0].info(3).Alive }) {
			t.Fatalf("%d ms apart: nobody fences the node", apart)
		}
		if n := w.Nodes[2]; !n.info(3).Doubted {
			t.Errorf("%d ms apart, leased %v: fenced, it has its lease: %+v", apart, leased, n.Infos)
		}
	}
}

// TestWhatAFormerRunHeldOfOthersCountsNoMore: it held a node dead, ended, and came back without
// having missed anybody. Another that does not hear that node is alone with that.
func TestWhatAFormerRunHeldOfOthersCountsNoMore(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	w.Run(core.Second)
	l := w.wire(1, 3)
	l.cutAB, l.cutBA = true, true
	w.Run(1300 * core.Millisecond)
	w.Nodes[0].Kill("test")
	l.heal()
	w.Run(50 * core.Millisecond)
	if err := w.Nodes[0].Start(); err != nil {
		t.Fatal(err)
	}
	w.Run(core.Second)
	l = w.wire(2, 3)
	l.cutAB, l.cutBA = true, true
	for end := w.Now() + 3*core.Second; w.Now() < end; w.Run(50 * core.Millisecond) {
		if !w.Nodes[0].info(3).Alive {
			t.Fatal("a node that one voter does not hear is fenced")
		}
	}
}

// TestAFenceThatIsLateFindsNoLease: the catalog's leader fences a node, and hears it again long before
// another voter can agree. Had the node its lease by then, both consumers would get the same messages.
func TestAFenceThatIsLateFindsNoLease(t *testing.T) {
	t.Parallel()
	w, st := withQueue(t, core.Single(core.FlushEach), 1)
	beside, far := attach(t, w, w.Nodes[0], st, 1, 10, false), attach(t, w, w.Nodes[2], st, 2, 10, false)
	w.cut(2, 3, true)
	w.Run(200 * core.Millisecond)
	w.cut(1, 3, true)
	w.Run(980 * core.Millisecond) // node 2 holds node 3 dead, and node 1 knows
	w.cut(1, 2, true)
	w.Run(170 * core.Millisecond)
	if !w.Nodes[0].info(3).Alive {
		t.Fatal("the fence is agreed upon already")
	}
	w.Nodes[2].stall = w.Now() + 950*core.Millisecond // what it votes for is not on its disk before
	w.cut(1, 3, false)
	w.Run(750 * core.Millisecond)
	for i := range 10 {
		w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &outcome{}, Records: []core.Record{
			{Stamp: -1, Value: fmt.Append(nil, i)}}}}})
	}
	w.Run(10 * core.Millisecond)
	w.cut(1, 2, false)
	if !w.Until(100*core.Millisecond, func() bool { return !w.Nodes[0].info(3).Alive }) {
		t.Fatal("nobody fences the node")
	}
	w.Run(core.Second)
	for v := range far.got {
		if beside.got[v] > 0 {
			t.Errorf("%s was given to both", v)
		}
	}
	if len(beside.got)+len(far.got) != 10 {
		t.Errorf("of 10, they were given %v and %v", beside.got, far.got)
	}
}

func TestProcessIsFencedAlthoughItsSuccessorFallsSilentBeforeRegistering(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	for _, n := range w.Nodes {
		n.Kill("test")
	}
	for _, n := range w.Nodes {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	w.Until(core.Second, func() bool { return w.wire(1, 3).up && w.wire(2, 3).up })
	w.Isolate(3)
	if !w.Until(10*core.Second, func() bool { return w.Nodes[0].Member && !w.Nodes[0].info(3).Alive }) {
		t.Error("the former process of node 3 still counts as alive")
	}
}
