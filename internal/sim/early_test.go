package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// publish appends one message to a queue through a node.
func publish(n *Node, st *core.Stream, body string) *outcome {
	o := new(outcome)
	n.Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: o, Records: []core.Record{
		{Stamp: -1, Value: []byte(body)}}}}})
	return o
}

// TestOnlyConsumersOfAQueuesNodeGetMessagesBeforeTheFlush: a queue's one copy is on a disk that
// is slow. Its node's consumers get new messages at once; confirms, readers and other nodes'
// consumers wait for the disk.
func TestOnlyConsumersOfAQueuesNodeGetMessagesBeforeTheFlush(t *testing.T) {
	t.Parallel()
	w, st := withQueue(t, core.Single(core.FlushEach), 1)
	home := w.Nodes[0]
	near := attach(t, w, home, st, 1, 10, true)
	far := attach(t, w, w.Nodes[2], st, 2, 10, true)
	for range 4 { // both are known, and the queue's notes of them are on disk
		publish(home, st, "first")
	}
	if !w.Until(core.Second, func() bool { return near.got["first"]+far.got["first"] == 4 }) {
		t.Fatalf("delivered: %v, %v", near.got, far.got)
	}
	w.Run(core.Second)
	home.stall = w.Now() + 500*core.Millisecond
	var sent []*outcome
	for range 10 {
		sent = append(sent, publish(home, st, "new"))
	}
	var read []core.ReadAnswer
	home.Ask(&request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: st.ID, From: 4, BytesMax: 1 << 20}},
		BytesMin: 1, BytesMax: 1 << 20, Wait: 10 * core.Second},
		Done: func(as []core.ReadAnswer) { read = as }})
	w.Run(100 * core.Millisecond)
	if near.got["new"] == 0 {
		t.Error("consumers of the queue's node wait for the flush")
	}
	if far.got["new"] > 0 {
		t.Error("a consumer of another node did not wait for the flush")
	}
	for _, o := range sent {
		if len(o.got) > 0 {
			t.Fatal("a message was confirmed before the flush")
		}
	}
	if read != nil {
		t.Errorf("a reader got %+v before the flush", read[0])
	}
	if !w.Until(core.Second, func() bool { return near.got["new"]+far.got["new"] == 10 && read != nil }) {
		t.Fatalf("after the flush: %v, %v", near.got, far.got)
	}
	for _, o := range sent {
		if len(o.got) != 1 || o.errs[0] != nil {
			t.Fatalf("a message was not confirmed after the flush: %v", o.errs)
		}
	}
}

// TestOnlyWritesForWhichNobodyWaitsArePatient: messages whose publisher does not wait for each, and
// what their consumers acknowledge, may be flushed together; a message that is waited for, and
// one that a consumer of another node is to have, may not wait for others.
func TestOnlyWritesForWhichNobodyWaitsArePatient(t *testing.T) {
	t.Parallel()
	w, st := withQueue(t, core.Single(core.FlushEach), 1)
	home := w.Nodes[0]
	near := attach(t, w, home, st, 1, 10, true)
	hurried := func(patient bool) int {
		w.Run(core.Second)
		before := home.hurried
		for range 20 {
			home.Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, Patient: patient, To: new(outcome),
				Records: []core.Record{{Stamp: -1, Value: []byte("m")}}}}})
			w.Run(10 * core.Millisecond)
		}
		return home.hurried - before
	}
	hurried(true) // the queue's first notes
	if n := hurried(true); n > 2 {
		t.Errorf("%d of 20 patient messages and their acknowledgements were hurried", n)
	}
	if n := hurried(false); n < 20 {
		t.Errorf("%d of 20 messages were hurried, should be all", n)
	}
	if near.got["m"] != 60 {
		t.Errorf("%d messages were delivered", near.got["m"])
	}
	far := attach(t, w, w.Nodes[2], st, 2, 1000, true)
	hurried(true)
	if n := hurried(true); n < 20 || far.got["m"] == 0 {
		t.Errorf("%d of 20 messages were hurried while another node's consumer got %d", n, far.got["m"])
	}
}

// TestMessagesDeliveredBeforeAPowerCutSettleNoLaterOnes: what was delivered early is lost with the
// machine's power, and later messages take the same offsets. They are delivered, once each.
func TestMessagesDeliveredBeforeAPowerCutSettleNoLaterOnes(t *testing.T) {
	t.Parallel()
	w, st := withQueue(t, core.Single(core.FlushEach), 1)
	home := w.Nodes[0]
	far := attach(t, w, w.Nodes[2], st, 1, 1, true)
	near := attach(t, w, home, st, 2, 100, true)
	publish(home, st, "first")
	publish(home, st, "first")
	w.Run(core.Second)
	home.stall = w.Now() + 10*core.Second
	for range 10 {
		publish(home, st, "lost")
	}
	if !w.Until(100*core.Millisecond, func() bool { return near.got["lost"] > 0 }) {
		t.Fatal("nothing is delivered before the flush")
	}
	home.PowerCut()
	home.stall = 0
	if err := home.Start(); err != nil {
		t.Fatal(err)
	}
	ledEverywhere(w, "q")
	for range 10 {
		publish(w.Nodes[1], st, "kept")
	}
	if !w.Until(10*core.Second, func() bool { return far.got["kept"] == 10 }) {
		t.Fatalf("after the power cut: %v", far.got)
	}
	w.Run(core.Second)
	if far.got["kept"] != 10 || far.got["lost"] != 0 {
		t.Errorf("after the power cut: %v", far.got)
	}
}

// TestMessageDeliveredBeforeACrashComesAgainAsRedelivered: a consumer of the queue's node got it before the disk had
// it, and the node crashed. The publisher's node sends it again, and whoever gets it is told.
func TestMessageDeliveredBeforeACrashComesAgainAsRedelivered(t *testing.T) {
	t.Parallel()
	for _, moved := range []bool{false, true} { // to other copies before anybody consumes again
		w, st := withQueue(t, core.Single(core.FlushEach), 1)
		home := w.Nodes[0]
		near := attach(t, w, home, st, 1, 100, false)
		publish(w.Nodes[1], st, "first")
		w.Run(core.Second)
		home.stall = w.Now() + 10*core.Second
		o := publish(w.Nodes[1], st, "m")
		if !w.Until(100*core.Millisecond, func() bool { return near.got["m"] == 1 }) || near.again > 0 {
			t.Fatal("it is not delivered before the flush")
		}
		home.PowerCut()
		home.stall = 0
		if err := home.Start(); err != nil {
			t.Fatal(err)
		}
		if !w.Until(10*core.Second, func() bool { return len(o.got) == 1 && o.errs[0] == nil }) {
			t.Fatalf("it is not confirmed after the crash: %v", o.errs)
		}
		if moved {
			p := core.Majority(3)
			home.Ask(&request.Alter{Name: "q", Args: &core.Alteration{Policy: &p}, Done: func(*core.Stream, error) {}})
			if !w.Until(5*core.Second, func() bool { s := home.Streams["q"]; return s.Policy == p && s.InSyncCount() == 3 }) {
				t.Fatal("its kind does not change")
			}
			home.Kill("test")
			w.Run(3 * core.Second)
		}
		far := attach(t, w, w.Nodes[2], st, 2, 100, true)
		if !w.Until(5*core.Second, func() bool { return far.got["m"] == 1 }) || far.again != 2 {
			t.Errorf("moved %v: after the crash: %v, %d of them redelivered", moved, far.got, far.again)
		}
		publish(w.Nodes[1], st, "new")
		if !w.Until(5*core.Second, func() bool { return far.got["new"] == 1 }) || far.again != 2 {
			t.Errorf("moved %v: a new message: %v, %d of them redelivered", moved, far.got, far.again)
		}
	}
}

// TestPatientEntriesOfALogWithOneVoterShareFlushes: a node alone keeps logs under Raft too. Entries whose askers do
// not wait for each may be flushed together there, any other is flushed at once, and all are committed.
func TestPatientEntriesOfALogWithOneVoterShareFlushes(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 1)
	n := w.Nodes[0]
	st := define(t, w, n, core.Definition{Name: "log", Policy: core.Majority(3)})
	ledEverywhere(w, "log")
	hurried := func(patient bool) int {
		var all outcome
		before := n.hurried
		for range 20 {
			n.Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, Patient: patient, To: &all,
				Records: []core.Record{{Stamp: -1, Value: []byte("m")}}}}})
			w.Run(10 * core.Millisecond)
		}
		if !w.Until(core.Second, func() bool { return len(all.got) == 20 }) {
			t.Fatalf("%d of 20 entries are committed", len(all.got))
		}
		return n.hurried - before
	}
	hurried(false) // its first entries, and those of its leader
	if n := hurried(true); n > 2 {
		t.Errorf("%d of 20 patient entries were hurried", n)
	}
	if n := hurried(false); n < 20 {
		t.Errorf("%d of 20 entries were hurried, should be all", n)
	}
}
