package queue

import (
	"bytes"
	"math"
	"reflect"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
)

var quorumSettings = core.QueueSettings{TTLMs: -1, DeliveryLimit: -1,
	QueueOptions: core.QueueOptions{StrictPriorities: true, TrackReturns: true}}

func TestRetryDelayGrowsWithFailures(t *testing.T) {
	set := quorumSettings
	set.Retry = core.RetryDelay{Failed: true, MinMs: 100, MaxMs: 250}
	d := newDriver(t, set, 1)
	d.Attach(consumerOn(1), 1, &core.Attach{Messages: -1}, nil)
	d.want(0, 1)
	for _, delay := range []int64{100, 200, 250, 250} {
		d.settle(1, core.Verdict{Outcome: core.Return})
		d.want(60_000, 0) // the delay begins with the turn after the settlement
		d.want(delay-1, 0)
		d.want(1, 1)
	}
	d.settle(1, core.Verdict{Outcome: core.Requeue})
	if l := d.want(0, 1)[0]; l.Returned != 4 || l.Requeued != 1 {
		t.Errorf("got %+v, want 4 failures and 1 requeue", l)
	}
}

func TestExtremeDelaysDoNotOverflow(t *testing.T) {
	set := quorumSettings
	set.Retry = core.RetryDelay{Failed: true, MinMs: math.MaxInt64, MaxMs: math.MaxInt64}
	d := newDriver(t, set, 3)
	d.Attach(consumerOn(1), 1, &core.Attach{Messages: -1}, nil)
	d.want(0, 3)
	d.settle(1, core.Verdict{Outcome: core.Return},
		core.Verdict{From: 1, To: 1, Outcome: core.Return, Modify: &core.Modification{NotBefore: math.MaxInt64}},
		core.Verdict{From: 2, To: 2, Outcome: core.Return, Modify: &core.Modification{NotBefore: math.MinInt64}})
	d.want(0, 1)
	var out Effects
	if d.Turn(d.now, &out); out.WakeAt < d.now.Mono+core.Hour {
		t.Errorf("wakes at %d", out.WakeAt)
	}
	if _, err := Decode(d.encodeLists(), set); err != nil || CheckState(d.State(), 3) != nil {
		t.Errorf("checkpoint: %v; state: %v", err, CheckState(d.State(), 3))
	}
	if n := d.Purge(); n != 2 || d.Delayed() != 0 {
		t.Errorf("purged %d messages, and %d are still delayed", n, d.Delayed())
	}
}

func TestDelayedMessagesCountTowardLimits(t *testing.T) {
	for _, set := range []core.QueueSettings{{LengthMax: 2}, {BytesMax: 2}} {
		set.TTLMs, set.DeliveryLimit, set.TrackReturns = -1, -1, true
		d := newDriver(t, set, 2)
		d.Attach(consumerOn(1), 1, &core.Attach{Messages: -1}, nil)
		d.want(0, 2)
		d.settle(1, core.Verdict{To: 1, Outcome: core.Return, Modify: &core.Modification{NotBefore: d.now.Wall + 10}})
		if d.want(0, 0); !d.Full(1, 1) {
			t.Errorf("%+v: accepts a message in addition to two delayed ones", set)
		}
		if d.want(10, 2); d.Full(2, 2) {
			t.Errorf("%+v: still full after their delivery", set)
		}
	}
}

func TestAnnotationsAreBounded(t *testing.T) {
	const fit = core.QueueAnnotationsMax / core.AnnotationsMax
	d := newDriver(t, quorumSettings, fit+5)
	d.Attach(consumerOn(1), 1, &core.Attach{Messages: -1}, nil)
	d.want(0, fit+5)
	modify := &core.Modification{Annotations: make([]byte, core.AnnotationsMax)}
	d.settle(1, core.Verdict{To: fit + 4, Outcome: core.Requeue, Modify: modify})
	lends := d.want(0, fit+5)
	if d.dropped != 5 || len(lends[fit-1].Annotations) == 0 || len(lends[fit].Annotations) > 0 || d.largestEntry > 256<<10 {
		t.Errorf("%d annotations were dropped; the largest entry has %d bytes", d.dropped, d.largestEntry)
	}
	if n := len(d.State().Tracked); n != core.QueueStateAnnotationsMax/core.AnnotationsMax {
		t.Errorf("the state for a standby has %d annotated messages", n)
	}
	d.settle(1, core.Verdict{Outcome: core.Accept})
	d.want(0, 0)
	d.settle(1, core.Verdict{From: fit, To: fit, Outcome: core.Requeue, Modify: modify})
	if l := d.want(0, 1)[0]; len(l.Annotations) == 0 {
		t.Error("a settled message did not free its room")
	}
}

func TestStandbyAdoptsTrackedReturns(t *testing.T) {
	d := newDriver(t, quorumSettings, 3)
	d.Attach(consumerOn(1), 1, &core.Attach{Messages: -1}, nil)
	d.want(0, 3)
	d.settle(1, core.Verdict{From: 2, To: 2, Outcome: core.Requeue})
	d.want(0, 1)
	older := d.State()
	d.settle(1, core.Verdict{From: 2, To: 2, Outcome: core.Return,
		Modify: &core.Modification{Annotations: []byte("a"), NotBefore: d.now.Wall + 500}})
	d.want(0, 0)

	standby := &driver{Queue: followerOf(3), t: t, now: d.now}
	standby.Set(quorumSettings)
	adoptState(t, standby.Queue, d.State())
	if n := adoptState(t, standby.Queue, older); n > 0 {
		t.Errorf("an older state caused %d entries", n)
	}
	standby.Lead(standby.now)
	standby.Attach(consumerOn(1), 1, &core.Attach{Messages: -1}, nil)
	standby.want(499, 2)
	if l := standby.want(1, 1)[0]; l.Returned != 1 || l.Requeued != 1 || !bytes.Equal(l.Annotations, []byte("a")) {
		t.Errorf("got %+v", l)
	}
}

func TestPausedConsumerLosesSingleActiveStatus(t *testing.T) {
	set := quorumSettings
	set.SingleActive = true
	d := newDriver(t, set, 1)
	for n := 1; n <= 2; n++ {
		d.Attach(consumerOn(n), 1, &core.Attach{Messages: -1, WatchActive: true}, nil)
	}
	d.want(0, 1)
	for n := 1; n <= 2; n++ {
		d.Credit(consumerOn(n), &core.Credit{Pause: true})
		d.settle(n, core.Verdict{Outcome: core.Requeue})
		d.want(0, 2-n)
	}
	d.Credit(consumerOn(1), &core.Credit{Resume: true})
	d.want(0, 1)
	want := []string{"1 true", "2 false", "1 false", "2 true", "2 false", "1 true"}
	if !reflect.DeepEqual(d.activations, want) {
		t.Errorf("got %q, want %q", d.activations, want)
	}
}

func TestDisconnectedConsumerKeepsItsMessagesUntilTheTimeout(t *testing.T) {
	set := quorumSettings
	set.DisconnectedMs = 1000
	d := newDriver(t, set, 2)
	d.Attach(consumerOn(1), 1, &core.Attach{Messages: -1}, nil)
	d.want(0, 2)
	d.Attach(consumerOn(2), 2, &core.Attach{Messages: -1}, nil)

	d.DetachNode(1)
	d.want(0, 0)
	d.want(999, 0)
	d.Attach(consumerOn(1), 1, &core.Attach{Messages: -1}, []core.OffsetRange{{To: 1}})
	d.want(5000, 0)

	d.DetachNode(1)
	d.want(0, 0)
	d.want(500, 0)
	d.Over(1) // does not restart the timeout
	d.want(499, 0)
	if l := d.want(1, 2)[0]; l.Consumer != consumerOn(2) || l.Returned != 0 || l.Requeued != 1 {
		t.Errorf("got %+v", l)
	}
}

func TestBacklogOfOnePriorityStaysSmall(t *testing.T) {
	for _, hasPriority := range []bool{false, true} {
		q := New(quorumSettings)
		q.Lead(core.Now{Mono: 1})
		var b record.Builder
		for base := core.Offset(0); base < 20_000; base += 100 {
			b.Reset(0, 0, 1000)
			b.For(&quorumSettings)
			for range 100 {
				b.Add(&core.Record{Stamp: -1, HasPriority: hasPriority})
			}
			if err := q.Apply(&core.Entry{Kind: core.EntryBatch, Base: base, Count: 100, Data: b.Finish()}); err != nil {
				t.Fatal(err)
			}
		}
		state, ready := q.encodeLists(), q.lead.lanes[q.lead.top].all()
		if len(state) > 2000 || len(ready) != 1 || (state[0] == stateVersionTracked) != hasPriority {
			t.Errorf("priority %v: checkpoint version %d with %d bytes; %d ranges", hasPriority, state[0], len(state), len(ready))
		}
	}
}

func TestRepeatedReleasesUseNoMemory(t *testing.T) {
	d := newDriver(t, quorumSettings, 1)
	d.Attach(consumerOn(1), 1, &core.Attach{Messages: -1}, nil)
	d.want(0, 1)
	d.settle(1, core.Verdict{Outcome: core.Return})
	for range 100 {
		d.want(0, 1)
		d.settle(1, core.Verdict{Outcome: core.Release})
	}
	if n := len(d.lead.returnOrder.list); n != 1 {
		t.Errorf("the order of returned messages has %d entries for one message", n)
	}
}

func TestRetryDelayDependsOnTheOutcome(t *testing.T) {
	for _, c := range []struct {
		retry            core.RetryDelay
		failed, requeued int64 // the delays of a second return
	}{
		{core.RetryDelay{Failed: true, MinMs: 10, MaxMs: 100}, 20, never},
		{core.RetryDelay{Requeued: true, MinMs: 10, MaxMs: 100}, never, 10},
		{core.RetryDelay{Failed: true, Requeued: true, MinMs: 10, MaxMs: 21}, 20, 10},
		{core.RetryDelay{Failed: true, Requeued: true, MinMs: 10}, 10, 10},
		{core.RetryDelay{Failed: true, Requeued: true, MaxMs: 100}, never, never},
	} {
		for outcome, want := range map[core.Outcome]int64{core.Return: c.failed, core.Requeue: c.requeued, core.Release: never} {
			d := newDriver(t, quorumSettings, 1)
			d.consume(1, 2)
			d.advance(0)
			d.answer(1, outcome, "0")
			d.delivers(0, "0")
			d.change(func(s *core.QueueSettings) { s.Retry = c.retry })
			d.answer(1, outcome, "0")
			d.advance(0)
			d.wakesIn(want)
		}
	}
}

func TestOrderAndDelaysOfReturnsSurviveAFailover(t *testing.T) {
	d := newDriver(t, quorumSettings, 6)
	d.consume(1, 6)
	d.advance(0)
	d.retryAt(1, 0, 1030)
	d.retryAt(1, 1, 1020)
	d.answer(1, core.Requeue, "4 3")
	d.retryAt(1, 2, 1010)
	d.advance(10)
	d.failOver(nil)
	equal(t, "messages", d.counts(), "ready 4, delayed 2")
	d.attach(1, core.Attach{}, between(5, 5))
	d.answer(1, core.Requeue, "5")
	d.consume(2, -1)
	d.delivers(0, "4 3 2 5")
	d.delivers(10, "1")
	d.delivers(10, "0")
}

func TestLatestReturnDeterminesTheRetryTimeAndTheOrder(t *testing.T) {
	set := quorumSettings
	set.Retry = core.RetryDelay{Requeued: true, MinMs: 10}
	for _, turnBetween := range []bool{false, true} {
		d := newDriver(t, set, 2)
		d.consume(1, 2)
		d.advance(0)
		d.retryAt(1, 1, 1050)
		if d.answer(1, core.Requeue, "0"); turnBetween {
			d.advance(0)
		}
		d.attach(1, core.Attach{Messages: -1}, between(0, 0))
		d.retryAt(1, 0, 1050)
		d.advance(0)
		d.delivers(49, "none")
		d.delivers(1, "1 0")
	}
	d := newDriver(t, quorumSettings, 2)
	d.consume(1, 2)
	d.advance(0)
	d.answer(1, core.Requeue, "0-1")
	d.attach(1, core.Attach{Messages: -1}, between(0, 0))
	d.answer(1, core.Requeue, "0")
	d.delivers(0, "1 0")
}

func TestRejectionChangesADeadLetterOnlyWithTrackedReturns(t *testing.T) {
	for _, c := range []struct {
		tracked, forwarded bool
		outcome            core.Outcome
		want               string
	}{
		{true, true, core.RejectFailed, "[1 [7]]"}, {true, true, core.Reject, "[0 [7]]"},
		{false, true, core.RejectFailed, "[0 []]"}, {true, false, core.RejectFailed, ""},
	} {
		d := newDriver(t, withDefaults(core.QueueSettings{QueueOptions: core.QueueOptions{TrackReturns: c.tracked}}), 1)
		if c.forwarded {
			d.change(func(s *core.QueueSettings) { s.ForwardTo = []byte("x") })
		}
		d.consume(1, 1)
		d.advance(0)
		annotations := []byte{7}
		d.settle(1, core.Verdict{Outcome: c.outcome, Modify: &core.Modification{Annotations: annotations}})
		if clear(annotations); !c.forwarded {
			equal(t, "changes of a message that is dropped", len(d.lead.next.returned)+len(d.lead.next.tracked), 0)
			continue
		}
		f := d.forwards(0, "0")[0]
		equal(t, "count and annotations", []any{f.Count, f.Annotations}, c.want)
	}
}

func TestOnlyFailuresCountTowardTheDeliveryLimit(t *testing.T) {
	d := newDriver(t, quorumSettings, 2)
	d.consume(1, -1)
	d.advance(0)
	d.answer(1, core.Return, "0")
	d.advance(0)
	d.change(func(s *core.QueueSettings) { s.DeliveryLimit = 0 })
	d.answer(1, core.Requeue, "0")
	d.answer(1, core.Return, "1")
	d.has(0, "unacked 1, too many returns 1")
}

func TestAnnotationsAreLoggedOnlyWhenTheyChange(t *testing.T) {
	d := newDriver(t, quorumSettings, 1)
	d.consume(1, -1)
	for _, c := range []struct{ size, logged, delivered int }{{50, 50, 50}, {0, 0, 50}, {core.AnnotationsMax + 1, 0, 50}, {20, 20, 20}} {
		d.advance(0)
		d.settle(1, core.Verdict{Outcome: core.Requeue, Modify: &core.Modification{Annotations: make([]byte, c.size)}})
		equal(t, "logged bytes", len(d.lead.next.tracked[0].Annotations), c.logged)
		equal(t, "delivered bytes", len(d.want(0, 1)[0].Annotations), c.delivered)
	}
	equal(t, "dropped annotations", d.dropped, 1)
}

func TestRequeueCountDoesNotOverflow(t *testing.T) {
	const most = math.MaxInt32 / 2
	d := newDriver(t, quorumSettings, 1)
	d.apply(entryOf(&facts{tracked: []core.TrackedMessage{{Order: 1, Requeued: most - 1}}}))
	d.failOver(nil)
	d.consume(1, -1)
	for _, want := range []int32{most - 1, most, most} {
		equal(t, "requeues", d.want(0, 1)[0].Requeued, want)
		d.answer(1, core.Requeue, "0")
	}
}
