package session

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"trine/internal/core"
	codec "trine/internal/core/wire"
	"trine/internal/front/statemachine"
	"trine/internal/front/statemachine/machinetest"
	"trine/tests/support/testsize"
)

// registry runs a Machine with its host's side.
type registry struct {
	*machinetest.World
	fail      func(string, ...any)
	published map[uint64]core.Stamp // when each message was first published
	discarded int
	down      bool     // a queue that every message matches is unavailable
	archived  []uint64 // the messages that this queue has stored after its return, without repetitions
}

// filtered hides a machine's AwaitFailure questions for nodes that have not failed, which a World would answer.
type filtered struct {
	*Machine
	failed func(Node) bool
}

func (l filtered) hide(out *effects) {
	out.Asks = slices.DeleteFunc(out.Asks, func(a statemachine.Ask) bool {
		q, ok := a.What.(AwaitFailure)
		return ok && !l.failed(q.Node)
	})
	for i := range out.Writes {
		then := out.Writes[i].Then
		out.Writes[i].Then = func(now core.Now, err error, out *effects) { then(now, err, out); l.hide(out) }
	}
	for i := range out.Asks {
		then := out.Asks[i].Then
		out.Asks[i].Then = func(now core.Now, answer any, out *effects) { then(now, answer, out); l.hide(out) }
	}
}

func (l filtered) Lead(now core.Now, out *effects) { l.Machine.Lead(now, out); l.hide(out) }

func (l filtered) Step(now core.Now, e *statemachine.Event, out *effects) {
	l.Machine.Step(now, e, out)
	l.hide(out)
}

// Nodes with an even number fail as soon as they are asked about.
const (
	healthy Node = 1
	failing Node = 2
)

func newRegistry(seed uint64, bug string, fail func(string, ...any)) *registry {
	r := &registry{fail: fail, published: map[uint64]core.Stamp{}}
	r.World = machinetest.New(seed, machinetest.Config{Bug: bug, Fail: fail, Time: 50 * core.Millisecond, Digest: digest,
		New:    func() statemachine.Machine { return filtered{New(), func(n Node) bool { return n%2 == 0 }} },
		Answer: r.answer})
	return r
}

func digest(m statemachine.Machine) (text string) {
	sessions := m.(filtered).sessions
	for _, key := range slices.Sorted(maps.Keys(sessions)) {
		s := sessions[key]
		if text += fmt.Sprintln(key, s.will, s.outbox, s.delivered); s.header != nil {
			text += fmt.Sprintf("%q\n", codec.Append(nil, s.header.fields))
		}
	}
	return text
}

func (r *registry) answer(question any) any {
	if _, awaits := question.(AwaitFailure); !awaits && !r.Calm && r.Rand.IntN(3) == 0 {
		return errors.New("unavailable")
	}
	switch q := question.(type) {
	case Publish:
		for _, m := range q.Messages {
			if _, before := r.published[m.ID]; !before && len(m.Packet) > 0 {
				r.published[m.ID] = r.Now.Wall
			}
			if !r.down && m.Routed() && !slices.Contains(r.archived, m.ID) {
				r.archived = append(r.archived, m.ID)
			}
		}
		if r.down {
			return waitForArchive(q)
		}
	case Discard:
		r.discarded++
	}
	return nil
}

// ask repeats a request, in its encoded form, until it has a final answer.
func (r *registry) ask(request Request) *Answer {
	request.Key = KeyOf("/", "device")
	for range 10_000 {
		var sent Request
		if err := codec.Decode(codec.Append(nil, request.Fields), sent.Fields); err != nil {
			r.fail("decode request: %v", err)
		}
		var answer *Answer
		r.Ask(statemachine.Event{Key: string(sent.Key), What: &sent}, func(a any, _ bool) { answer, _ = a.(*Answer) })
		for r.Step(); r.Open() > 0; {
			r.Step()
		}
		if answer != nil && answer.Code != Wait {
			return answer
		}
	}
	r.fail("no answer to %+v", request)
	return nil
}

func (r *registry) run(d core.Time) {
	for end := r.Now.Mono + d; r.Now.Mono < end; {
		r.Step()
	}
}

func (r *registry) finish() {
	r.Calm = true
	r.run(20 * core.Second)
}

func will(id uint64, delay uint32) *Message {
	return &Message{ID: id, Packet: []byte("gone"), Will: true, Delay: delay}
}

func (r *registry) expectPublished(ids ...uint64) {
	if got := slices.Sorted(maps.Keys(r.published)); !slices.Equal(got, ids) {
		r.fail("published %v, want %v", got, ids)
	}
}

var (
	first, second = Owner{healthy, 1}, Owner{healthy, 2}
	lasting       = State{Expiry: 3600, Durable: true}
)

var stories = map[string]func(*registry){
	"a failed node's will is published": func(r *registry) {
		r.ask(Request{Op: Connect, Owner: Owner{failing, 1}, Will: will(1, 0)})
		r.finish()
		r.expectPublished(1)
		if a := r.ask(Request{Op: Count}); a.Total != 0 || len(r.Machine().(filtered).sessions) != 0 {
			r.fail("a clean session has outlived its connection")
		}
	},
	"a takeover publishes the will first, and fences the old connection": func(r *registry) {
		r.ask(Request{Op: Connect, Owner: first, State: lasting, Will: will(1, 0)})
		if a := r.ask(Request{Op: Connect, Owner: second, State: lasting}); a.Code != InUse || a.Owner != first {
			r.fail("the second connection got %+v", a)
		}
		a := r.ask(Request{Op: Connect, Owner: second, Replace: first, State: lasting})
		if r.expectPublished(1); !a.Present || r.ask(Request{Op: Disconnect, Owner: first}).Code != Fenced {
			r.fail("the session was not taken over")
		}
	},
	"resuming cancels a delayed will": func(r *registry) {
		r.ask(Request{Op: Connect, Owner: first, State: lasting, Will: will(1, 600)})
		r.ask(Request{Op: Disconnect, Owner: first, State: lasting})
		r.ask(Request{Op: Connect, Owner: second, State: lasting})
		r.ask(Request{Op: Disconnect, Owner: second})
		r.finish()
		r.expectPublished()
	},
	"a delayed will waits, and a session expires": func(r *registry) {
		short := State{Expiry: 8, Durable: true}
		r.ask(Request{Op: Connect, Owner: first, State: short, Will: will(1, 4)})
		left := r.Now.Wall
		r.ask(Request{Op: Disconnect, Owner: first, State: short})
		r.finish()
		if r.expectPublished(1); r.published[1] < left+4000 || r.discarded == 0 || r.ask(Request{Op: Connect, Owner: second}).Present {
			r.fail("the will came after %d ms, or the session has not ended", r.published[1]-left)
		}
	},
	"a clean start ends the session first": func(r *registry) {
		r.ask(Request{Op: Connect, Owner: first, State: lasting, Will: will(1, 600)})
		r.ask(Request{Op: Disconnect, Owner: first, State: lasting, Delivered: &Delivered{IDs: []uint64{5}}})
		a := r.ask(Request{Op: Connect, Owner: second, CleanStart: true})
		if r.expectPublished(1); a.Present || len(a.Delivered) > 0 || r.discarded == 0 {
			r.fail("the new session is %+v, after %d deletions", a, r.discarded)
		}
	},
	"DISCONNECT discards the will": func(r *registry) {
		r.ask(Request{Op: Connect, Owner: first, Will: will(1, 0)})
		r.ask(Request{Op: Disconnect, Owner: first, DiscardWill: true})
		r.finish()
		r.expectPublished()
	},
	"QoS 2 state moves to the next connection, and its outbox is published": func(r *registry) {
		state := State{Expiry: 3600, Received: []uint64{7, 8}, Released: []uint32{9}}
		r.ask(Request{Op: Connect, Owner: first, State: lasting})
		r.ask(Request{Op: Update, Owner: first, State: state, Delivered: &Delivered{IDs: []uint64{5}},
			Outbox: []Message{{ID: 1, Packet: []byte("a")}, {ID: 2, Packet: []byte("b")}}})
		r.ask(Request{Op: Update, Owner: first, State: state, Published: []uint64{1}, Delivered: &Delivered{IDs: []uint64{6}}})
		r.run(core.Second)
		r.expectPublished()
		a := r.ask(Request{Op: Connect, Owner: second, Replace: first, State: lasting})
		if r.expectPublished(2); fmt.Sprint(a.State.Received, a.State.Released, a.Delivered) != "[7 8] [9] [5 6]" {
			r.fail("the next connection got %+v", a)
		}
	},
	"messages for an unavailable queue keep their order, and delay no connection": func(r *registry) {
		r.down = true
		r.ask(Request{Op: Connect, Owner: first, State: lasting, Will: will(3, 0)})
		r.ask(Request{Op: Update, Owner: first, State: lasting, Outbox: []Message{{ID: 1, Packet: []byte("a")}, {ID: 2, Packet: []byte("b")}}})
		r.ask(Request{Op: Update, Owner: first, State: lasting, Progress: []Progress{{ID: 1, Queues: []string{"archive"}}}})
		if a := r.ask(Request{Op: Connect, Owner: second, Replace: first, State: lasting, Will: will(4, 0)}); a.Outbox != OutboxWaiting {
			r.fail("the next connection got %+v", a)
		}
		r.ask(Request{Op: Connect, Owner: Owner{healthy, 3}, Replace: second, State: lasting})
		r.expectPublished(1, 2, 3, 4)
		r.down = false
		if r.finish(); fmt.Sprint(r.archived) != "[1 2 3 4]" || r.ask(Request{Op: Inspect}).Outbox != OutboxDone {
			r.fail("the queue got %v", r.archived)
		}
	},
	"old delivered IDs are forgotten": func(r *registry) {
		r.ask(Request{Op: Connect, Owner: first, State: lasting})
		deliver := func(id uint64, enqueued core.Stamp) {
			r.ask(Request{Op: Update, Owner: first, State: lasting, Delivered: &Delivered{IDs: []uint64{id}, Stamp: enqueued}})
		}
		deliver(1, 1)
		r.Pass(core.Time(DeliveredAge+1000) * core.Millisecond)
		deliver(2, 2)
		deliver(3, 3+DeliveredAge) // from a backlog, so the acknowledgment of 2 may not be committed yet
		if a := r.ask(Request{Op: Connect, Owner: second, Replace: first, State: lasting}); fmt.Sprint(a.Delivered) != "[2 3]" {
			r.fail("the session remembers %v", a.Delivered)
		}
	},
}

func TestSessionsKeepTheirPromisesWhileLeadersFail(t *testing.T) {
	for name, story := range stories {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(testsize.Pick(30, 200)) {
				story(newRegistry(seed, "", func(format string, args ...any) {
					t.Fatalf("seed %d: %s", seed, fmt.Sprintf(format, args...))
				}))
			}
		})
	}
}

func TestPlantedBugsAreCaught(t *testing.T) {
	missed := machinetest.Catches(200, machinetest.Bugs, func(seed uint64, bug string, fail func(string, ...any)) {
		for _, story := range stories {
			story(newRegistry(seed, bug, fail))
		}
	})
	if len(missed) > 0 {
		t.Errorf("no story catches %q", missed)
	}
}
