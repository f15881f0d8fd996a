package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// TestAGroupThatSleptServesAgain: a Raft group without work gives its state back. The next
// append wakes it, as often as it slept.
func TestAGroupThatSleptServesAgain(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= 3; seed++ {
		w := start(t, seed, 3)
		st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Majority(3)})
		for round, wait := range []core.Time{0, 3 * core.Second, 13 * core.Second, 40 * core.Second} {
			w.Run(wait)
			for i, n := range w.Nodes {
				if err := serves(w, n, st, 2*core.Second); err != nil {
					t.Fatalf("seed %d, round %d, after %d s, entered at node %d: %v", seed, round,
						wait/core.Second, i+1, err)
				}
			}
		}
	}
}

// TestAClientsBatchIsTakenByAGroupThatSlept: it is sent once, to who leads. That the leader
// has to be elected again first is not the client's matter, nor that others come meanwhile.
func TestAClientsBatchIsTakenByAGroupThatSlept(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Majority(3), At: []core.NodeID{2, 1, 3}})
	ledEverywhere(w, "s")
	n := w.Nodes[1]
	for round := range int32(4) {
		w.Run(13 * core.Second)
		if lead := n.Streams["s"].Leader; lead != 2 {
			t.Fatalf("round %d: node %d leads", round, lead)
		}
		var some [3]outcome
		for i := range some {
			n.Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, Batch: produced(n, 3*round+int32(i)), Here: true,
				Ack: core.AckCommit, To: &some[i]}}})
			w.Run(core.Millisecond / 2)
		}
		w.Run(200 * core.Millisecond)
		for i := range some {
			if len(some[i].errs) != 1 || some[i].errs[0] != nil {
				t.Errorf("round %d, batch %d: %v", round, i, some[i].errs)
			}
		}
	}
}

// TestAStampIsFoundInWhatLeftMemory: a stream that rests has nothing of it in memory.
func TestAStampIsFoundInWhatLeftMemory(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Majority(3)})
	ledEverywhere(w, "s")
	for i := range 50 {
		w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &outcome{},
			Records: []core.Record{{Stamp: core.Stamp(1000 + i), Value: []byte("x")}}}}})
		w.Run(10 * core.Millisecond)
	}
	w.Run(longRest)
	for _, i := range []core.Offset{0, 20, 49} {
		var found core.Found
		var err error
		done := false
		w.Nodes[1].Ask(&request.Find{Args: &core.Find{Stream: st.ID, Kind: core.FindStamp, Stamp: 1000 + core.Stamp(i)},
			Done: func(f core.Found, e error) { found, err, done = f, e, true }})
		if !w.Until(5*core.Second, func() bool { return done }) || err != nil || found.Offset != i {
			t.Errorf("the record of %d is found at %d: %v, %v", i, found.Offset, done, err)
		}
	}
}

// TestAQueueThatSleptLendsAgain: all that a queue decides is an entry of its group too. After
// a long rest its consumers get what is published, and what they settle stays settled.
func TestAQueueThatSleptLendsAgain(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "q", Policy: core.Majority(3),
		Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}})
	w.Until(core.Second, func() bool { return w.Nodes[1].Streams["q"] != nil })
	early := attach(t, w, w.Nodes[1], st, 1, 10, true)
	for round := 1; round <= 3; round++ {
		w.Run(13 * core.Second)
		if err := serves(w, w.Nodes[2], st, 2*core.Second); err != nil {
			t.Fatal(err)
		}
		if !w.Until(2*core.Second, func() bool { return early.got["x"] == round }) {
			t.Fatalf("round %d: the consumer has %v", round, early.got)
		}
	}
	w.Run(13 * core.Second)
	late := attach(t, w, w.Nodes[0], st, 2, 10, true)
	w.Run(core.Second)
	if early.again+late.again+late.got["x"] > 0 {
		t.Fatalf("what was settled came again: %v, %v", early.got, late.got)
	}
}

// TestANodeThatMissedThatItsLeaderRestsFindsIt: the leader of the catalog says that it will say
// nothing more, and one node takes that in with much else, and stays awake. It waits for beats
// in vain, asks for votes, and is given none, for all others know that the leader lives.
func TestANodeThatMissedThatItsLeaderRestsFindsIt(t *testing.T) {
	t.Parallel()
	for from := core.Time(0); from <= core.Second; from += 50 * core.Millisecond {
		w := start(t, 1, 3)
		w.Run(from) // its beats and its rest come together at times
		define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Single(core.FlushEach)})
		w.Run(900 * core.Millisecond)
		w.Nodes[2].Pause()
		w.Run(400 * core.Millisecond)
		w.Nodes[2].Resume()
		w.Run(4 * core.Second)
		if !w.Nodes[2].info(1).Leads {
			t.Errorf("%d ms after the start it knows no leader", from/core.Millisecond)
		}
	}
}

// TestWhatIsNotOnTheLeadersDiskIsReadBehindAGap: nothing before it is left, and its leader's disk is slow. Two
// copies have the message, which is acknowledged: who reads from the beginning must get it.
func TestWhatIsNotOnTheLeadersDiskIsReadBehindAGap(t *testing.T) {
	t.Parallel()
	w, st := withQueue(t, core.Majority(3), 1, 2, 3)
	put := func(n int) {
		t.Helper()
		var o outcome
		for i := range n {
			w.Nodes[1].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &o, Records: []core.Record{
				{Stamp: -1, Value: fmt.Append(nil, i)}}}}})
			w.Run(core.Millisecond)
		}
		if !w.Until(2*core.Second, func() bool { return len(o.got) == n }) {
			t.Fatalf("%d of %d are acknowledged", len(o.got), n)
		}
	}
	c := attach(t, w, w.Nodes[2], st, 1, 100, true)
	put(100)
	if !w.Until(2*core.Second, func() bool { return len(c.got) == 100 }) {
		t.Fatalf("its consumer has %d", len(c.got))
	}
	w.Run(longRest)
	w.Nodes[0].stall = w.Now() + core.Second
	put(1)
	var got []core.ReadAnswer
	w.Nodes[0].Ask(&request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: st.ID, BytesMax: 1 << 20}}, BytesMax: 1 << 20},
		Done: func(as []core.ReadAnswer) { got = as }})
	if !w.Until(100*core.Millisecond, func() bool { return got != nil }) {
		t.Fatal("no answer")
	}
	if got[0].Err != nil || len(got[0].Batches) == 0 {
		t.Errorf("it reads %+v", got[0])
	}
}
