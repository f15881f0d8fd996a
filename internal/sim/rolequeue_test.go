package sim

import (
	"bytes"
	"reflect"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/request"
)

func linkedQueue(role core.Role) core.Definition {
	return core.Definition{Role: role, Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}}
}

func (l *linkedStream) adopt(state core.QueueState) error {
	l.t.Helper()
	return l.call(func(done func(error)) request.Request {
		return &request.Adopt{Done: done,
			Args: &core.Adoption{Stream: l.stream.ID, RoleRevision: l.node().Streams["s"].RoleRevision, State: state}}
	})
}

func TestFencedQueueEndsAttachmentsAndDecidesNothing(t *testing.T) {
	def := linkedQueue(core.RoleOwn)
	def.Queue.AutoDelete, def.Queue.IdleMs, def.Queue.TTLMs = true, 3000, 4000
	inEveryMode(t, def, func(t *testing.T, l *linkedStream) {
		fill(t, l.w, l.node(), l.stream.ID, 4)
		remote, local := attach(t, l.w, l.node(), l.stream, 1, 1, false), attach(t, l.w, l.w.Nodes[0], l.stream, 2, 1, false)
		l.w.Run(100 * core.Millisecond)
		fenced := l.setRole(core.RoleChange{Role: core.RoleFenced})
		l.w.Run(20 * core.Second)
		l.expect("remote consumer", remote.ended, core.NotWritable)
		l.expect("local consumer", local.ended, core.NotWritable)
		l.expect("attach", l.call(func(done func(error)) request.Request {
			return &request.Attach{Args: &core.Attach{Stream: l.stream.ID, Consumer: 3}, Holder: remote, Done: done}
		}), core.NotWritable)
		_, err := purge(l.w, l.node(), l.stream.ID)
		l.expect("purge", err, core.NotWritable)
		if n, p := ready(l.w, l.node(), l.stream.ID), l.progress(); n != 4 || !reflect.DeepEqual(p.Queue, fenced.Queue) {
			t.Fatalf("%d of 4 messages are left; the state has changed from %+v to %+v", n, fenced.Queue, p.Queue)
		}
		l.setRole(core.RoleChange{})
		l.w.Run(2 * core.Second)
		if n := ready(l.w, l.node(), l.stream.ID); n != 0 {
			t.Errorf("%d messages, want an existing queue whose messages have expired", n)
		}
		if l.w.Run(2 * core.Second); l.node().Streams["s"] != nil {
			t.Error("the idle queue was not deleted")
		}
	})
}

// Every acknowledgment that is confirmed must be part of the state at the fence, and the others must not.
func TestFenceAnswersEveryAcknowledgment(t *testing.T) {
	inEveryMode(t, linkedQueue(core.RoleOwn), func(t *testing.T, l *linkedStream) {
		const total = 200
		fill(t, l.w, l.node(), l.stream.ID, total)
		c := attach(t, l.w, l.node(), l.stream, 1, total, false)
		l.w.Run(core.Second)
		results := settlementResults{}
		for o := range core.Offset(total) {
			l.w.After(core.Time(o)*100*core.Microsecond, func() {
				c.n.Ask(&request.Settle{Settles: []core.Settle{{Stream: c.st, Consumer: c.id, To: results, Token: uint64(o),
					Verdicts: []core.Verdict{{From: o, To: o, Outcome: core.Accept}}}}})
			})
		}
		l.w.Until(core.Second, func() bool { return len(results) > 0 })
		state := l.setRole(core.RoleChange{Role: core.RoleFenced}).Queue
		l.w.Run(core.Second)
		if len(results) != total || len(state.Unsettled) != 1 || state.Unsettled[0].From == 0 {
			t.Fatalf("%d of %d acknowledgments were answered; the state is %+v", len(results), total, state)
		}
		for o := range core.Offset(total) {
			if err := results[uint64(o)]; (err == nil) != (o < state.Unsettled[0].From) {
				t.Fatalf("acknowledgment of %d: %v, but the state is %+v", o, err, state)
			}
		}
		l.setRole(core.RoleChange{})
		attach(t, l.w, l.node(), l.stream, 2, 10, true)
		if l.w.Run(core.Second); len(l.progress().Queue.Unsettled) > 0 {
			t.Error("acknowledgments have no effect after the fence was lifted")
		}
	})
}

type settlementResults map[uint64]error

func (r settlementResults) Settled(token uint64, err error) { r[token] = err }

func TestAdoptedStateIsDeliveredAfterATakeover(t *testing.T) {
	const far = 1_000_000_000_000
	state := core.QueueState{Known: far + 4, Delivered: far + 2,
		Unsettled: []core.OffsetRange{{From: 1, To: 1}, {From: far + 1, To: far + 3}},
		Returned:  []core.CountedRange{{OffsetRange: core.OffsetRange{From: 1, To: 1}, Count: 3}}}
	for name, redelivered := range map[string]int{"switch": 2, "promotion": 4} {
		t.Run(name, func(t *testing.T) {
			inEveryMode(t, linkedQueue(core.RoleFollowing), func(t *testing.T, l *linkedStream) {
				l.expect("adopt too early", l.adopt(state), core.OutOfRange)
				l.expect("copy", l.copy(1, append(record.Pad([][]byte{sourceBatch(0, 3)}, 3, far, 1000), sourceBatch(far, 4))...), core.OK)
				l.w.Run(longRest)
				l.expect("adopt", l.adopt(state), core.OK)
				cursor := l.report(l.w.Nodes[0], core.ProgressAsk{}).Cursor
				l.expect("older state", l.adopt(core.QueueState{Known: 3, Unsettled: []core.OffsetRange{{From: 0, To: 2}}}), core.OK)
				if changed := l.report(l.w.Nodes[0], core.ProgressAsk{Since: cursor}).Streams; len(changed) > 0 {
					t.Errorf("an adoption without effect was written: %+v", changed)
				}
				l.restart()
				if got := l.progress().Queue; !reflect.DeepEqual(*got, state) {
					t.Fatalf("the state is %+v, want %+v", *got, state)
				}
				l.setRole(core.RoleChange{Redeliver: name == "promotion"})
				l.expect("late adoption", l.adopt(state), core.NotWritable)
				l.publish(core.OK)
				c := attach(t, l.w, l.node(), l.stream, 1, 10, false)
				l.w.Run(2 * core.Second)
				if want := []core.Offset{1, far + 1, far + 2, far + 3, far + 4}; !reflect.DeepEqual(c.hold, want) || c.again != redelivered {
					t.Errorf("delivered %v with %d redeliveries, want %v with %d", c.hold, c.again, want, redelivered)
				}
			})
		})
	}
}

func TestAdoptFailsWithoutALeader(t *testing.T) {
	t.Parallel()
	def := linkedQueue(core.RoleFollowing)
	def.Policy = core.Single(core.FlushEach)
	l := newLinkedStream(t, start(t, 1, 3), def)
	l.w.Nodes[0].Kill("test")
	began := l.w.Now()
	if err := l.adopt(core.QueueState{}); err == nil || l.w.Now()-began > 6*core.Second {
		t.Errorf("%v after %d ms", err, (l.w.Now()-began)/core.Millisecond)
	}
}

// The request is repeated throughout, as a link does, and the queue is idle after its messages are settled.
func TestRetainDelaysReclaiming(t *testing.T) {
	t.Parallel()
	for _, p := range []core.Policy{core.Majority(3), core.Mirror(3, core.FlushLazy)} {
		w := NewWorld(1, 3)
		w.opt.TailBytes, w.tiny = 8<<10, true
		startAll(t, w)
		def := linkedQueue(core.RoleOwn)
		def.Policy = p
		l := newLinkedStream(t, w, def)
		retainFor := func(seconds int) {
			for range seconds {
				for _, n := range w.Nodes {
					l.report(n, core.ProgressAsk{Retain: 15 * core.Second})
				}
				w.Run(core.Second)
			}
		}
		for range 4 {
			retainFor(1)
			for range 50 {
				l.append(core.Append{Records: []core.Record{{Stamp: -1, Value: bytes.Repeat([]byte("x"), 1000)}}})
			}
			_, err := purge(w, l.node(), l.stream.ID)
			l.expect("purge", err, core.OK)
		}
		retainFor(9)
		if n := records(t, w, l.node(), l.stream.ID); n != 200 {
			t.Errorf("%s: %d of 200 messages are retained", p.Mode(), n)
		}
		retainFor(30)
		if n := records(t, w, l.node(), l.stream.ID); n > 20 {
			t.Errorf("%s: %d of 200 messages are never reclaimed", p.Mode(), n)
		}
	}
}

func TestFullQueueRefusesMessagesDuringATakeover(t *testing.T) {
	def := linkedQueue(core.RoleFollowing)
	def.Queue.LengthMax = 3
	inEveryMode(t, def, func(t *testing.T, l *linkedStream) {
		l.expect("copy", l.copy(1, sourceBatch(0, 3)), core.OK)
		var o outcome
		for i := range core.Time(1000) {
			l.w.After(i*100*core.Microsecond, func() {
				l.w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: l.stream.ID, To: &o, Records: []core.Record{{Stamp: -1}}}}})
			})
		}
		l.setRole(core.RoleChange{})
		l.w.Run(2 * core.Second)
		if n := ready(l.w, l.node(), l.stream.ID); n != 3 || len(o.errs) != 1000 || core.KindOf(o.errs[999]) != core.Full {
			t.Errorf("got %d messages and %d results, want 3 messages, and 1000 results that end with a full queue", n, len(o.errs))
		}
	})
}
