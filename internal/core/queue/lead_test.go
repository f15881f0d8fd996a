package queue

import (
	"fmt"
	"reflect"
	"testing"

	"trine/internal/core"
)

func TestFollowerMakesNoDecisions(t *testing.T) {
	d := newDriver(t, withDefaults(core.QueueSettings{LengthMax: 1}), 2)
	d.consume(1, 1)
	d.advance(0)
	d.Follow()
	id, before := consumerOn(1), d.encodeLists()
	for _, call := range []func(){
		func() { d.Again(0, 9000) }, func() { d.Hold(true) }, d.Lost, d.Rest,
		func() { d.credit(1, core.Credit{Messages: 1}) }, func() { d.Detach(id) }, func() { d.Over(1) }, func() { d.ProcessEnded(1) },
		func() { d.End(core.NotExist) }, func() { d.Missing(0) }, func() { d.result("0", nil) }, func() { d.Resume(-3, 1) },
		func() { d.LimitWork(1) }, func() { d.Coming(1) }, func() { d.DeferAcks(1) },
	} {
		call()
		d.delivers(0, "none")
	}
	equal(t, "checkpoint", d.encodeLists(), before)
	equal(t, "result of Attach", d.Attach(id, 1, &core.Attach{}, nil), core.NotLeader)
	equal(t, "Leads, Has, Full, Settle", []bool{d.Leads(), d.Has(id), d.Full(9, 9), d.Settle(-4, 1, 2, nil)}, make([]bool, 4))
	equal(t, "Purge, Purged, Unacked, Upcoming", []any{d.Purge(), d.Purged(), d.Unacked(0, 9), d.Upcoming(nil, 9)}, "[0 true [] []]")
	equal(t, "info", d.Inspect(), core.QueueInfo{Ready: 2, Bytes: 2})
	ended, entries := d.Suspend()
	equal(t, "results of Suspend", len(ended)+len(entries), 0)
}

func TestStoredCeilingReservesAllMessagesBelowIt(t *testing.T) {
	d := &driver{Queue: New(plain), t: t, now: core.Now{Mono: core.Second, Wall: 1000}}
	d.add(4)
	d.apply(entryOf(&facts{ceiling: 2}))
	d.Lead(d.now)
	d.consume(1, 4)
	lends := d.turn().Lends
	equal(t, "deliveries before the first reservation is committed", len(lends), 2)
	equal(t, "marked as redelivered", lends[0].Again && lends[1].Again, true)
	lends = d.delivers(0, "2-3")
	equal(t, "marked above the ceiling", lends[0].Again || lends[1].Again, false)
	equal(t, "ceiling", d.Ceiling(), 2)
}

func TestHoldBlocksOnlyMessagesThatMayHaveBeenDelivered(t *testing.T) {
	d := newDriver(t, withDefaults(core.QueueSettings{Priorities: 1}), 0)
	d.publish(core.Record{Expires: 1010}, core.Record{})
	d.apply(&d.Redeliver(2)[0])
	d.change(func(s *core.QueueSettings) { s.LengthMax, s.DropHead = 1, true })
	d.failOver(nil)
	d.Hold(true)
	d.publish(core.Record{Priority: 1}, core.Record{})
	d.consume(1, 2)
	d.delivers(20, "2")
	d.wakesIn(never)
	equal(t, "purged messages", d.Purge(), 1)
	d.has(0, "ready 2, unacked 1, purged 1")
	d.Hold(false)
	d.delivers(0, "1")
}

func TestOnlyAcknowledgmentsAreDeferred(t *testing.T) {
	d := newDriver(t, plain, 3)
	d.attach(1, core.Attach{Messages: 1, Renew: true})
	d.advance(0)
	d.DeferAcks(d.now.Mono + 5*core.Millisecond)
	d.answer(1, core.Accept, "0")
	d.has(4, "ready 1, unacked 1")
	d.wakesIn(1)
	d.has(1, "ready 1, unacked 1, accepted 1")
	d.DeferAcks(d.now.Mono + core.Second)
	d.answer(1, core.Accept, "1")
	d.has(0, "unacked 1, accepted 1")
	d.answer(1, core.Reject, "2")
	d.has(0, "accepted 2, rejected 1")
}

func TestLostProposalIsRepeatedBeforeLaterDecisions(t *testing.T) {
	for _, otherTimer := range []int64{5, 50} {
		d := newDriver(t, plain, 2)
		d.consume(1, 2)
		d.advance(0)
		d.Lost() // has no effect without a proposal
		for round, message := range []string{"0", "1"} {
			d.answer(1, core.Accept, message)
			d.turn()
			d.lose()
			d.publish(core.Record{NotBefore: d.now.Wall + core.Stamp(otherTimer)})
			d.advance(0)
			d.wakesIn(min(otherTimer, 20))
			d.answer(1, core.Accept, "9")
			d.advance(19)
			equal(t, "sequence before the retry", d.SettledThrough(core.SessionOf(1)), 2*round)
			d.advance(1)
			equal(t, "sequence and accepted messages", []int64{d.SettledThrough(core.SessionOf(1)), d.Gone(Accepted)}, []int{2*round + 2, round + 1})
			d.advance(100)
		}
	}
}

func TestSessionContinuesAfterWhatItKnows(t *testing.T) {
	d, session := newDriver(t, plain, 0), core.SessionOf(1)
	d.Over(1)
	equal(t, "proposal for an unknown session", d.turn().Propose, "[]")
	d.Resume(session, 5)
	d.Resume(session, 3)
	equal(t, "accepted settlements", []bool{d.Settle(session, 5, 1, nil), d.Settle(session, 7, 1, nil), d.Settle(session, 6, 1, nil)}, "[false false true]")
	d.advance(0)
	d.Over(1)
	d.advance(0)
	equal(t, "sequence of an ended session", d.SettledThrough(session), 0)
}

func TestSuspendReturnsAllDecisionsThatWereNotAppended(t *testing.T) {
	d := newDriver(t, plain, 3)
	d.consume(1, 3)
	d.advance(0)
	d.answer(1, core.Accept, "0")
	d.turn()
	d.lose()
	d.answer(1, core.Reject, "1")
	ended, entries := d.Suspend()
	equal(t, "ended consumers", ended, []Ended{{consumerOn(1), 1, core.NotWritable}})
	d.apply(&entries[0])
	d.has(0, "ready 1, accepted 1, rejected 1")
	equal(t, "leads, and counted returns", []any{d.Leads(), d.State().Returned}, "[false []]")
}

func TestForeignEntryRemovesMessagesFromEveryPlace(t *testing.T) {
	for _, tracked := range []bool{false, true} {
		for want, f := range map[string]*facts{
			"ready 1, accepted 5":   {settled: [fates][]core.OffsetRange{Accepted: offsets("0-3 5-9")}},
			"ready 1, forwarding 5": {given: []given{{between(0, 3), core.ForwardRejected}, {between(5, 9), core.ForwardRejected}}},
		} {
			d := newDriver(t, withDefaults(core.QueueSettings{ReturnToBack: true, ForwardRetry: true,
				QueueOptions: core.QueueOptions{TrackReturns: tracked}}), 6)
			d.consume(1, 6)
			d.advance(0)
			d.answer(1, core.Release, "1 4")
			d.retryAt(1, 3, 2000)
			d.retryAt(1, 5, 2000)
			d.turn() // the entry must not be mistaken for this proposal
			d.apply(entryOf(f))
			d.has(0, want)
			d.has(1000, want)
		}
	}
}

func TestLeaderSleepsOnlyIfItKnowsNoMoreThanTheFacts(t *testing.T) {
	for name, change := range map[string]func(*driver){
		"":                 func(*driver) {},
		"a message":        func(d *driver) { d.add(1); d.advance(0) },
		"a consumer":       func(d *driver) { d.consume(1, 0); d.advance(0) },
		"a decision":       func(d *driver) { d.Again(5, 5) },
		"a proposal":       func(d *driver) { d.Again(5, 5); d.turn() },
		"a lost proposal":  func(d *driver) { d.Again(5, 5); d.turn(); d.lose() },
		"a hold":           func(d *driver) { d.Hold(true) },
		"an idle timeout":  func(d *driver) { d.change(func(s *core.QueueSettings) { s.IdleMs = 1 }) },
		"a known sequence": func(d *driver) { d.Resume(-3, 1) },
		"a departure":      func(d *driver) { d.consume(1, 0); d.advance(0); d.Detach(consumerOn(1)) },
		"an ended get":     func(d *driver) { d.attach(1, core.Attach{Aside: true}); d.advance(0); d.End(core.NotExist) },
	} {
		d := newDriver(t, plain, 0)
		change(d)
		d.Rest()
		equal(t, "asleep and leading with "+name, []bool{d.lead == nil, d.Leads()}, []bool{name == "", true})
		d.Follow()
		equal(t, "leading after Follow", d.Leads(), false)
	}
	d := newDriver(t, plain, 0)
	d.Rest()
	d.add(1)
	d.advance(0)
	equal(t, "rules recorded by a leader that a message has woken", d.TTLRules(), "[{0 -1}]")
}

func TestRestReleasesTheMemoryOfFinishedWork(t *testing.T) {
	d := newDriver(t, withDefaults(core.QueueSettings{ForwardTo: []byte("x"), QueueOptions: core.QueueOptions{TrackReturns: true}}), 0)
	d.publish(core.Record{Expires: 1005}, core.Record{})
	d.consume(1, 3)
	d.advance(0)
	d.retryAt(1, 1, 9000)
	d.advance(5)
	d.Purge()
	d.answer(1, core.Reject, "0")
	d.forwards(0, "0")
	d.result("0", blockedBy(1))
	d.forwardsAfter(100, "0")
	d.result("0", nil)
	d.advance(0)
	d.wakesIn(never)
	d.Rest()
	s, l := &d.state, d.lead
	released := func(fields ...any) {
		t.Helper()
		for i, f := range fields {
			if !reflect.ValueOf(f).IsZero() {
				t.Errorf("field %d is still allocated: %#v", i, f)
			}
		}
	}
	released(d.in, d.records, cap(s.spans.list), s.live, s.table.blocks, s.table.open, l.deadlines, s.given, s.tracked, l.routing, l.flight, l.next, l.forwards, l.lanes, l.top,
		l.again, l.retrying, l.waiting, l.consumers[0].held, l.tracked, l.retryTimes)

	d.add(2)
	d.delivers(0, "2")
	d.Detach(consumerOn(1))
	d.consume(1, 1)
	d.delivers(0, "2")
	d.answer(1, core.Release, "2")
	d.Missing(2)
	d.Detach(consumerOn(1))
	d.advance(0)
	d.Rest()
	released(l.byName, l.lanes[1].ranges, l.returnOrder)

	d.failOver(&Succession{})
	released(d.succession, d.state.given)
}

func TestMessageCostsTwoAllocations(t *testing.T) {
	q, e, out, seq := led(plain), batchOf(0, 1, core.Record{}), new(Effects), int64(0)
	q.Attach(consumerOn(1), 1, &core.Attach{Messages: -1}, nil)
	acks := []core.Settle{{Consumer: 1, Verdicts: []core.Verdict{{To: offsetMax, Outcome: core.Accept}}}}
	allocations := testing.AllocsPerRun(100, func() {
		if err := q.Apply(e); err != nil || play(t, q, out) != 1 {
			t.Fatalf("the message was not delivered: %v", err)
		}
		e.Base, seq = e.Base+1, seq+1
		q.Settle(core.SessionOf(1), seq, 1, acks)
		play(t, q, out)
	})
	if allocations > 2 {
		t.Errorf("got %v allocations, want one for reading the batch and one for the entry", allocations)
	}
}

func TestForgottenMessageIsNotDeliveredWhenItsDelayEnds(t *testing.T) {
	for want, forget := range map[string]func(*driver){
		"unacked 2, forwarding 1": func(d *driver) { // by an earlier leader
			d.apply(entryOf(&facts{given: []given{{between(1, 1), core.ForwardRejected}}}))
		},
		"unacked 2, missing 1": func(d *driver) {
			d.Missing(1)
			d.pass(100)
			d.turn() // the delay ends before the decision is committed
		},
	} {
		d := newDriver(t, withDefaults(core.QueueSettings{ForwardTo: []byte("x"), ForwardRetry: true}), 0)
		d.publish(core.Record{NotBefore: 1300}, core.Record{NotBefore: 1100}, core.Record{NotBefore: 1200})
		forget(d)
		d.consume(1, -1)
		d.delivers(1200-int64(d.now.Wall), "2")
		d.delivers(100, "0")
		d.has(0, want)
	}
}

func TestDetachCancelsOnlyItsOwnDrain(t *testing.T) {
	d := newDriver(t, plain, 0)
	for n := 1; n <= 2; n++ {
		d.consume(n, 0)
		d.credit(n, core.Credit{Messages: 1, Drain: true})
	}
	d.Detach(consumerOn(1))
	d.advance(0)
	equal(t, "drained consumers", d.seen.Drained, []Drained{{consumerOn(2), 2, 0}})
}

func TestMessagesOfTheNewLeaderAreNotMarkedAsRedelivered(t *testing.T) {
	d := newDriver(t, plain, 2)
	d.apply(&d.Redeliver(lendAhead)[0])
	d.add(1) // appended by the new leader, and applied before it is ready
	d.failOver(&Succession{From: 2})
	d.consume(1, 3)
	for _, delivery := range d.delivers(0, "0-2") {
		equal(t, fmt.Sprint("redelivered flag of message ", delivery.Offset), delivery.Again, delivery.Offset < 2)
	}
}
