package store

import (
	"reflect"
	"testing"

	"trine/internal/core"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/sharegroup/inflight"
)

// world is a store whose writes are committed at once, and whose questions and answers travel as bytes.
type world struct {
	t *testing.T
	*Store
	records []core.Record
}

var key = Key{Group: "readers", Topic: [16]byte{1, 15: 9}, Partition: 3}

func (w *world) ask(op Op, s State) State {
	w.t.Helper()
	a := w.try(op, s)
	if a.Fault != OK {
		w.t.Fatalf("operation %d: fault %d", op, a.Fault)
	}
	return a.State
}

func (w *world) try(op Op, s State) Answer {
	w.t.Helper()
	var q Question
	if err := q.Decode((&Question{Op: op, Key: key, State: s}).Encode()); err != nil {
		w.t.Fatal(err)
	}
	var out statemachine.Effects
	w.Step(core.Now{Wall: 7}, &statemachine.Event{ID: 1, What: &q}, &out)
	for _, x := range out.Writes {
		for i := range x.Records {
			w.records = append(w.records, x.Records[i])
			w.Apply(nil, 0, &x.Records[i])
		}
		out.Replies = append(out.Replies, x.Replies...)
	}
	var a Answer
	if err := a.Decode(out.Replies[0].What.(*Answer).Encode()); err != nil {
		w.t.Fatal(err)
	}
	return a
}

func TestOnlyThePresentLeaderWritesAndInOrder(t *testing.T) {
	w := &world{t: t, Store: New(func([16]byte) bool { return true })}
	if a := w.try(Open, State{Leader: 4}); a.Fault != Missing {
		t.Errorf("a partition that the group does not read: fault %d", a.Fault)
	}
	w.ask(Begin, State{Epoch: 2, Start: NoStart})
	old := w.ask(Open, State{Leader: 4})
	s := old
	s.Version++
	s.Start, s.Complete = 10, 2
	s.Known = []inflight.Range{{First: 12, Last: 13, State: inflight.Accepted, Deliveries: 1}}
	w.ask(Write, s)
	late := s
	late.Version--
	late.Start = 5
	w.ask(Write, late) // it was sent before, and lost its way
	if got := w.ask(Read, State{}); got.Start != 10 || !reflect.DeepEqual(got.Known, s.Known) || got.Complete != 2 {
		t.Errorf("%+v is stored", got)
	}
	w.ask(Begin, State{Epoch: 9, Start: NoStart}) // the answer to the first was lost
	now := w.ask(Open, State{Leader: 5})
	if now.Start != 10 {
		t.Errorf("the next leader begins at %d", now.Start)
	}
	s.Version += 5
	if a := w.try(Write, s); a.Fault != StaleLeader {
		t.Errorf("the former leader writes: fault %d", a.Fault)
	}
	if a := w.try(Open, State{Leader: 4}); a.Fault != StaleLeader {
		t.Errorf("the former leader reads: fault %d", a.Fault)
	}
	if a := w.try(Begin, State{Epoch: 3, Start: 2, Version: now.Version - 1, Created: now.Created}); a.Fault != StaleState {
		t.Errorf("a reset of an earlier version: fault %d", a.Fault)
	}
	w.ask(Begin, State{Epoch: 3, Start: 2, Version: now.Version, Created: now.Created})
	now.Version += 2
	if a := w.try(Write, now); a.Fault != StaleState {
		t.Errorf("a leader that has not heard of the reset writes: fault %d", a.Fault)
	}
	if got := w.ask(Read, State{}); got.Start != 2 || len(got.Known) > 0 {
		t.Errorf("after the reset, %+v is stored", got)
	}
}

func TestTheLastRecordOfAKeyIsItsState(t *testing.T) {
	w := &world{t: t, Store: New(func([16]byte) bool { return true })}
	w.ask(Begin, State{Epoch: 2, Start: 8})
	s := w.ask(Open, State{Leader: 1})
	s.Version++
	s.Known = []inflight.Range{{First: 9, Last: 9, State: inflight.Archived, Deliveries: 5}}
	w.ask(Write, s)
	other := New(func([16]byte) bool { return true })
	other.Apply(nil, 0, &w.records[len(w.records)-1])
	if !reflect.DeepEqual(other.states, w.states) {
		t.Errorf("loaded: %+v, was: %+v", other.states[key], w.states[key])
	}
	w.ask(Delete, State{Version: s.Version, Created: s.Created})
	if a := w.try(Read, State{}); a.Fault != Missing {
		t.Errorf("after the deletion: fault %d", a.Fault)
	}
}

func TestStatesOfDeletedTopicsGo(t *testing.T) {
	topics := map[[16]byte]bool{key.Topic: true}
	w := &world{t: t, Store: New(func(topic [16]byte) bool { return topics[topic] })}
	w.ask(Begin, State{Epoch: 2, Start: 8})
	sweep := func() int {
		var out statemachine.Effects
		w.Step(core.Now{}, &statemachine.Event{Key: sweepKey}, &out)
		return len(out.Writes)
	}
	for range 2 {
		if sweep() != 0 {
			t.Error("the state of a topic that exists is deleted")
		}
	}
	delete(topics, key.Topic)
	if first, second := sweep(), sweep(); first != 0 || second != 1 {
		t.Errorf("%d, then %d states are deleted", first, second)
	}
}
