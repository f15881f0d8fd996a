package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// TestAQuestionToANodeThatFellSilentIsAnswered: a connection that carries nothing can stand
// for minutes, and a client that asks for a queue's counts is not to wait for its end.
func TestAQuestionToANodeThatFellSilentIsAnswered(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "q", Policy: core.Single(core.FlushEach),
		Queue: &core.QueueSettings{}, At: []core.NodeID{2}})
	n := w.Nodes[0]
	ask := func() *error {
		told := new(error)
		*told = errWaits
		n.Ask(&request.Inspect{Args: &core.InspectAsk{Stream: st.ID}, Done: func(_ core.QueueInfo, err error) {
			*told = err
		}})
		return told
	}
	if !w.Until(5*core.Second, func() bool { s := n.Streams["q"]; return s != nil && s.Leader == 2 }) {
		t.Fatal("node 2 does not lead")
	}
	before := ask()
	if !w.Until(core.Second, func() bool { return *before == nil }) {
		t.Fatalf("while all is well: %v", *before)
	}
	silence(w, 2, true)
	during := ask()
	if !w.Until(6*core.Second, func() bool { return *during != errWaits }) {
		t.Fatal("no answer in six seconds")
	}
	if *during == nil {
		t.Error("a node that nobody hears was heard")
	}
}

// TestWhoWaitsForAMessageGetsItFromTheNextLeader: a reader waits at a stream's leader for what
// is written next, and that node falls silent, with every connection open.
func TestWhoWaitsForAMessageGetsItFromTheNextLeader(t *testing.T) {
	t.Parallel()
	for _, at := range []int{0, 2} { // one of them leads next
		w := start(t, 1, 3)
		st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Majority(3), At: []core.NodeID{2, 3, 1}})
		if !w.Until(5*core.Second, func() bool { s := w.Nodes[at].Streams["s"]; return s != nil && s.Leader == 2 }) {
			t.Fatal("node 2 does not lead")
		}
		var as []core.ReadAnswer
		w.Nodes[at].Ask(&request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: st.ID, BytesMax: 1 << 20}},
			BytesMin: 1, BytesMax: 1 << 20, Wait: 30 * core.Second}, Done: func(x []core.ReadAnswer) { as = x }})
		w.Run(core.Second)
		silence(w, 2, true)
		w.Nodes[at].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &outcome{},
			Records: []core.Record{{Stamp: -1, Value: []byte("next")}}}}})
		if !w.Until(3*core.Second, func() bool { return as != nil }) {
			t.Fatalf("the reader on node %d has no answer after three seconds", at+1)
		}
		if as[0].Err != nil || len(as[0].Batches) != 1 {
			t.Errorf("the reader on node %d: %+v", at+1, as[0])
		}
	}
}

var errWaits error = &core.Error{Op: "ask", Detail: "waits"}

// TestAQueueThatIsBeingRemovedIsNotThere: once its last consumer was told that it left, who
// declares an auto-delete queue again is not to be told of the one that goes.
func TestAQueueThatIsBeingRemovedIsNotThere(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "q", Policy: core.Single(core.FlushEach),
		Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1, AutoDelete: true}, At: []core.NodeID{2}})
	ledEverywhere(w, "q")
	n := w.Nodes[0]
	c := attach(t, w, n, st, 1, 3, false)
	left := false
	n.Ask(&request.Detach{Args: &core.DetachAsk{Stream: st.ID, Consumer: core.Consumer{ID: 1}}, Done: func(error) { left = true }})
	if !w.Until(core.Second, func() bool { return left }) {
		t.Fatal("the consumer was not told that it left")
	}
	told := errWaits
	n.Ask(&request.Inspect{Args: &core.InspectAsk{Stream: st.ID}, Done: func(_ core.QueueInfo, err error) { told = err }})
	late := errWaits
	n.Ask(&request.Attach{Args: &core.Attach{Stream: st.ID, Consumer: 2, Messages: 1}, Holder: c, Done: func(err error) { late = err }})
	if !w.Until(5*core.Second, func() bool { return told != errWaits && late != errWaits }) {
		t.Fatalf("no answer: %v, %v", told, late)
	}
	if core.KindOf(told) != core.NotExist || core.KindOf(late) != core.NotExist {
		t.Errorf("asked for its counts it answers %v, to a consumer %v", told, late)
	}
}

// TestWhoAsksForAMessageGetsWhatWasWrittenBefore: though it does not hold yet. A client that
// published and did not wait, or rejected what becomes a dead letter, may ask at once.
func TestWhoAsksForAMessageGetsWhatWasWrittenBefore(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	w.Run(core.Second) // all have their lease
	for name, p := range map[string]core.Policy{"single": core.Single(core.FlushEach),
		"majority": core.Majority(3), "mirror": core.Mirror(3, core.FlushEach)} {
		st := define(t, w, w.Nodes[0], core.Definition{Name: name, Policy: p,
			Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}})
		ledEverywhere(w, name)
		for id, n := range w.Nodes {
			g, here := &getter{}, core.ConsumerID(id+1)
			attached := false
			n.Ask(&request.Attach{Args: &core.Attach{Stream: st.ID, Consumer: here, Aside: true},
				Holder: g, Done: func(err error) { attached = err == nil }})
			if !w.Until(core.Second, func() bool { return attached }) {
				t.Fatalf("%s: node %d does not attach", name, n.ID)
			}
			n.Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &outcome{},
				Records: []core.Record{{Stamp: -1, Value: []byte("x")}}}}})
			w.Run(30 * core.Microsecond) // it has left, or is appended
			n.Ask(&request.Credit{Args: &core.Credit{Stream: st.ID, Consumer: here, Messages: 1, Drain: true}})
			if !w.Until(core.Second, func() bool { return len(g.told) == 2 }) || g.told[0] != "x" {
				t.Errorf("%s, led by node %d: node %d was told %q", name, w.Nodes[0].Streams[name].Leader, n.ID, g.told)
			}
		}
	}
}
