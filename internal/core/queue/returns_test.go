package queue

import (
	"bytes"
	"fmt"
	"math"
	"reflect"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
)

var quorumSettings = core.QueueSettings{TTLMs: -1, DeliveryLimit: -1,
	QueueOptions: core.QueueOptions{StrictPriorities: true, TrackReturns: true}}

// driver runs a leader whose proposals are committed immediately. Consumer n is on a node with incarnation n.
type driver struct {
	*Queue
	t    *testing.T
	now  core.Now
	seqs map[int]int64

	largestEntry, dropped int
	activations           []string
}

func newDriver(t *testing.T, set core.QueueSettings, messages int) *driver {
	d := &driver{Queue: New(set), t: t, now: core.Now{Mono: core.Second, Wall: 1000}, seqs: map[int]int64{}}
	d.Lead(d.now)
	d.apply(batch(new(record.Builder), messages, 1, 0, d.now.Wall))
	return d
}

func (d *driver) apply(e *core.Entry) {
	if err := d.Apply(e); err != nil {
		d.t.Fatal(err)
	}
}

func consumerOn(n int) core.Consumer { return core.Consumer{Incarnation: core.Incarnation(n), ID: 1} }

// advance lets time pass, and returns the deliveries.
func (d *driver) advance(ms int64) (lends []Lending) {
	d.now.Mono, d.now.Wall = after(d.now.Mono, ms), d.now.Wall+core.Stamp(ms)
	for {
		var out Effects
		d.Turn(d.now, &out)
		lends, d.dropped = append(lends, out.Lends...), d.dropped+out.DroppedAnnotations
		for _, a := range out.Activations {
			d.activations = append(d.activations, fmt.Sprint(a.Consumer.Incarnation, a.Active))
		}
		if out.Propose == nil {
			return lends
		}
		d.largestEntry = max(d.largestEntry, len(out.Propose))
		d.apply(&core.Entry{Kind: core.EntryQueue, Data: out.Propose})
	}
}

func (d *driver) want(ms int64, deliveries int) []Lending {
	d.t.Helper()
	lends := d.advance(ms)
	if len(lends) != deliveries {
		d.t.Fatalf("%d deliveries after %d ms, want %d", len(lends), ms, deliveries)
	}
	return lends
}

func (d *driver) settle(n int, vs ...core.Verdict) {
	d.seqs[n]++
	d.Settle(core.SessionOf(core.Incarnation(n)), d.seqs[n], core.Incarnation(n), []core.Settle{{Consumer: 1, Verdicts: vs}})
}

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
	if _, err := Decode(d.Encode(), set); err != nil || CheckState(d.State(), 3) != nil {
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
		state, ready := q.Encode(), q.lead.lanes[q.lead.top].all()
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
