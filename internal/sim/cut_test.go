package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// TestAConsumerOnANodeThatWasCutOffGoesOn: its node was held dead and is not. Whoever leads
// the queue, all the while or since the cut, takes what the consumer settles from then on.
func TestAConsumerOnANodeThatWasCutOffGoesOn(t *testing.T) {
	t.Parallel()
	for name, p := range map[string]core.Policy{"single": core.Single(core.FlushEach), "mirror": core.Mirror(3, core.FlushEach),
		"majority": core.Majority(3)} {
		for led := core.NodeID(1); led <= 3; led++ {
			for _, off := range []core.NodeID{1, 3} { // node 1 leads the catalog
				for _, reset := range []bool{false, true} {
					t.Run(fmt.Sprintf("%s led by node %d, %d cut off, reset %v", name, led, off, reset), func(t *testing.T) {
						goesOn(t, p, led, off, reset)
					})
				}
			}
		}
	}
}

func goesOn(t *testing.T, p core.Policy, led, off core.NodeID, reset bool) {
	w, st := withQueue(t, p, []core.NodeID{led, led%3 + 1, (led+1)%3 + 1}[:p.Copies]...)
	c := attach(t, w, w.Nodes[off-1], st, 1, 10, true)
	sent := 0
	send := func() {
		for range 30 { // three times what the consumer may hold
			sent++
			w.Nodes[off%3].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &outcome{}, Records: []core.Record{
				{Stamp: -1, Value: fmt.Append(nil, sent)}}}}})
		}
	}
	got := func() bool { return len(c.got) == sent }
	send()
	if !w.Until(2*core.Second, got) {
		t.Fatalf("before the cut it has %d of %d", len(c.got), sent)
	}
	w.Run(200 * core.Millisecond) // what it settled holds, and its node knows
	silence(w, off, true)
	w.Run(4 * core.Second)
	for o := core.NodeID(1); reset && o <= 3; o++ {
		if o != off {
			w.wire(off, o).end("reset")
		}
	}
	silence(w, off, false)
	w.Run(2 * core.Second)
	send()
	if !w.Until(2*core.Second, got) {
		t.Fatalf("after the cut it has %d of %d", len(c.got), sent)
	}
}

// TestWhatASlowNodesConsumerHoldsStaysItsOwn: another leads the queue from now on, and a node that
// lives takes its time to say what its consumers hold, or has no link to the new leader yet.
func TestWhatASlowNodesConsumerHoldsStaysItsOwn(t *testing.T) {
	t.Parallel()
	for _, linked := range []bool{true, false} {
		for name, p := range map[string]core.Policy{"mirror": core.Mirror(3, core.FlushEach), "majority": core.Majority(3)} {
			t.Run(fmt.Sprintf("%s, linked %v", name, linked), func(t *testing.T) { staysItsOwn(t, p, linked) })
		}
	}
}

func staysItsOwn(t *testing.T, p core.Policy, linked bool) {
	w, st := withQueue(t, p, 1, 3, 2)
	slow := attach(t, w, w.Nodes[1], st, 1, 5, false)
	for i := range 5 {
		w.Nodes[1].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &outcome{}, Records: []core.Record{
			{Stamp: -1, Value: fmt.Append(nil, i)}}}}})
	}
	if !w.Until(2*core.Second, func() bool { return len(slow.hold) == 5 }) {
		t.Fatalf("it holds %d of 5", len(slow.hold))
	}
	other := attach(t, w, w.Nodes[2], st, 2, 10, true)
	if l := w.wire(2, 3); linked {
		l.late = 600 * core.Millisecond
		w.Nodes[0].Kill("test")
	} else {
		l.end("reset")
		l.refuse = true
		w.After(600*core.Millisecond, func() { l.refuse = false })
		w.Nodes[0].Ask(&request.Move{Name: "q", To: []core.NodeID{3, 1, 2}, Done: func(error) {}})
	}
	w.Run(3 * core.Second)
	if v := w.Nodes[2].Streams["q"]; v.Leader != 3 {
		t.Fatalf("node %d leads", v.Leader)
	}
	if len(other.got) > 0 {
		t.Errorf("while one consumer holds them, another was given %v", other.got)
	}
}

// TestWhatWasSettledBehindACutStaysSettled: nobody else was given it meanwhile. The connections
// outlive the cut: what its node sent during it arrives at a leader that holds it dead.
func TestWhatWasSettledBehindACutStaysSettled(t *testing.T) {
	t.Parallel()
	for name, p := range map[string]core.Policy{"mirror": core.Mirror(3, core.FlushEach), "majority": core.Majority(3)} {
		for led := core.NodeID(1); led <= 3; led++ {
			for _, reset := range []bool{false, true} {
				w, st := withQueue(t, p, led, led%3+1, (led+1)%3+1)
				c := attach(t, w, w.Nodes[2], st, 1, 10, false)
				for i := range 5 {
					w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &outcome{}, Records: []core.Record{
						{Stamp: -1, Value: fmt.Append(nil, i)}}}}})
				}
				if !w.Until(2*core.Second, func() bool { return len(c.hold) == 5 }) {
					t.Fatalf("%s: it holds %d of 5", name, len(c.hold))
				}
				silence(w, 3, true)
				w.Run(10 * core.Millisecond)
				for _, o := range c.hold {
					c.n.Ask(&request.Settle{Settles: []core.Settle{{Stream: st.ID, Consumer: 1,
						Verdicts: []core.Verdict{{From: o, To: o, Outcome: core.Accept}}}}})
				}
				w.Run(4 * core.Second)
				for o := core.NodeID(1); reset && o < 3; o++ {
					w.wire(3, o).end("reset")
				}
				silence(w, 3, false)
				w.Run(5 * core.Second)
				if ends := fmt.Sprint(c.got); ends != "map[0:1 1:1 2:1 3:1 4:1]" {
					t.Errorf("%s led by node %d, reset %v: its consumer was given %s", name, led, reset, ends)
				}
			}
		}
	}
}

// TestWhatCountsAsAcceptedWhenLentReachesItsConsumer: nobody else is given it. Its node has just
// begun, and has no lease yet when it arrives.
func TestWhatCountsAsAcceptedWhenLentReachesItsConsumer(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= 20; seed++ {
		w, st := withQueue(t, core.Mirror(3, core.FlushEach), 1, 2, 3)
		n := w.Nodes[2]
		n.Kill("test")
		w.Run(core.Time(seed) * 50 * core.Millisecond)
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		if !w.Until(core.Second, func() bool { return n.Member && n.Streams["q"] != nil }) {
			t.Fatal("it does not come back")
		}
		c := &consumer{w: w, n: n, st: st.ID, id: 1, got: map[string]int{}}
		n.Ask(&request.Attach{Args: &core.Attach{Stream: st.ID, Consumer: 1, Messages: -1, Renew: true, Settled: true},
			Holder: c, Done: func(err error) {
				if err != nil {
					t.Error(err)
				}
			}})
		for i := range 100 {
			w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &outcome{}, Records: []core.Record{
				{Stamp: -1, Value: fmt.Append(nil, i)}}}}})
			w.Run(200 * core.Microsecond)
		}
		if !w.Until(2*core.Second, func() bool { return len(c.got) == 100 }) {
			t.Errorf("seed %d: its consumer has %d of 100", seed, len(c.got))
		}
	}
}
