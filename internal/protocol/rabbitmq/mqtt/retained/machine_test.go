package retained

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/front/statemachine"
	"trine/internal/front/statemachine/machinetest"
)

type store struct {
	*machinetest.World
	t *testing.T
}

func newStore(t *testing.T, limits Limits) store {
	w := machinetest.New(1, machinetest.Config{New: func() statemachine.Machine { return New(limits) }, Fail: t.Fatalf,
		Time: core.Millisecond})
	w.Calm = true
	return store{w, t}
}

// ask sends all requests before any write completes.
func (s store) ask(requests ...*Request) []*Answer {
	answers := make([]*Answer, len(requests))
	for i, r := range requests {
		s.Ask(statemachine.Event{What: r}, func(a any, _ bool) { answers[i] = a.(*Answer) })
	}
	for s.Open() > 0 {
		s.Step()
	}
	return answers
}

func (s store) settle() {
	for range 100 {
		s.Step()
	}
}

func put(topic, packet string, expires core.Stamp) *Request {
	return &Request{Messages: []Message{{Topic: topic, Value: Value{expires, []byte(packet)}}}}
}

// expect checks that a filter finds exactly the messages that were stored with the given answers.
func (s store) expect(filter string, stored ...*Answer) {
	s.t.Helper()
	var got, want []uint64
	for _, offset := range s.ask(&Request{Filter: filter, Limit: 100})[0].Offsets {
		got = append(got, uint64(Version(core.Offset(offset))))
	}
	for _, a := range stored {
		want = append(want, a.Versions...)
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("%q finds versions %v, want %v", filter, got, want)
	}
}

func TestNextLeaderFindsTheLastMessageOfEachTopic(t *testing.T) {
	s := newStore(t, Limits{100, 100})
	a := s.ask(put("a/1", "old", 0), put("a/2", "x", 0), put("a/1", "new", 0), put("a/2", "", 0), put("$s/1", "x", 0),
		&Request{Messages: []Message{put("b/1", "x", 0).Messages[0], put("b/2", "x", 0).Messages[0]}})
	s.Die()
	s.expect("a/+", a[2])
	s.expect("#", a[2], a[5])
	s.expect("", a[2], a[4], a[5])
	if size := s.ask(&Request{})[0]; size.Count != 4 || size.Bytes != 6 {
		t.Errorf("the store has %d messages and %d bytes", size.Count, size.Bytes)
	}
}

func TestLimitsIncludePendingWrites(t *testing.T) {
	s := newStore(t, Limits{Messages: 2, Bytes: 10})
	accepted := func(requests ...*Request) (all []bool) {
		for _, a := range s.ask(requests...) {
			all = append(all, a.Versions[0] != 0)
		}
		return all
	}
	got := accepted(put("a", "1234", 0), put("b", "1234567", 0), put("b", "123456", 0), put("c", "1", 0))
	got = append(got, accepted(put("a", "12345", 0), put("a", "4321", 0), put("b", "", 0))...)
	got = append(got, accepted(put("c", "1", 0))...)
	if want := "[true false true false false true true true]"; fmt.Sprint(got) != want {
		t.Errorf("accepted %v, want %s", got, want)
	}
}

func TestExpiredMessageFreesItsPlace(t *testing.T) {
	s := newStore(t, Limits{Messages: 1, Bytes: 100})
	s.ask(put("a", "x", s.Now.Wall+5000))
	s.Die()
	s.Pass(6 * core.Second)
	s.expect("a")
	s.settle()
	s.expect("b", s.ask(put("b", "x", 0))...)
}

func TestExpiryDoesNotDeleteAPendingReplacement(t *testing.T) {
	s := newStore(t, Limits{100, 100})
	s.ask(put("a", "old", s.Now.Wall+5000))
	var replaced *Answer
	s.Ask(statemachine.Event{What: put("a", "new", 0)}, func(a any, _ bool) { replaced = a.(*Answer) })
	s.Pass(6 * core.Second)
	s.settle()
	s.expect("a", replaced)
}

func TestConditionalMessageDoesNotReplaceANewerOne(t *testing.T) {
	s := newStore(t, Limits{100, 100})
	conditional := func(topic string) *Request {
		r := put(topic, "will", 0)
		r.Messages[0].Before = s.ask(&Request{Filter: topic, Limit: 1})[0].Latest + 1
		return r
	}
	late := conditional("a") // in an empty store
	newer := s.ask(put("a", "online", 0))
	if s.ask(late)[0].Versions[0] == 0 {
		t.Error("an outdated message was reported as exceeding a limit")
	}
	s.expect("a", newer...)

	timely := conditional("a")
	s.ask(put("b", "x", 0))
	s.expect("a", s.ask(timely)...)

	late = conditional("a")
	var pending *Answer
	var refusal any
	s.Ask(statemachine.Event{What: put("a", "online", 0)}, func(a any, _ bool) { pending = a.(*Answer) })
	s.Ask(statemachine.Event{What: late}, func(a any, _ bool) { refusal = a })
	if s.settle(); refusal != errConcurrent {
		t.Errorf("got %v during another write, want %v", refusal, errConcurrent)
	}
	s.expect("a", pending)
}
