package queue

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
)

const (
	bulkMessages = 6000
	bulkLimit    = 100
)

// bulkQueue is a leader whose turns are limited, and a follower.
type bulkQueue struct {
	*Queue
	t        *testing.T
	follower *Queue
	now      core.Now
	lent     []Lending
}

// newBulkQueue returns a queue with bulkMessages messages of one byte, which fill may change.
func newBulkQueue(t *testing.T, s core.QueueSettings, fill func(i int, r *core.Record)) *bulkQueue {
	s.DeliveryLimit = -1
	q := &bulkQueue{Queue: New(s), t: t, follower: New(s), now: core.Now{Mono: 1, Wall: 1}}
	q.Lead(q.now)
	q.publish(bulkMessages, fill)
	q.finish()
	return q
}

func (q *bulkQueue) publish(n int, fill func(i int, r *core.Record)) {
	var b record.Builder
	b.Reset(0, 0, q.now.Wall)
	for i := range n {
		r := core.Record{Stamp: -1, Value: []byte{0}}
		fill(i, &r)
		b.Add(&r)
	}
	data := b.Finish()
	record.SetBase(data, q.Next(), 1)
	q.apply(&core.Entry{Kind: core.EntryBatch, Base: q.Next(), Count: int32(n), Data: data})
}

func (q *bulkQueue) apply(e *core.Entry) {
	for _, replica := range []*Queue{q.Queue, q.follower} {
		if err := replica.Apply(e); err != nil {
			q.t.Fatal(err)
		}
	}
}

func (q *bulkQueue) turn() (out Effects) {
	q.LimitWork(bulkLimit)
	if q.Turn(q.now, &out); out.Propose != nil {
		q.apply(&core.Entry{Kind: core.EntryQueue, Data: out.Propose})
	}
	q.lent = append(q.lent, out.Lends...)
	return out
}

// finish makes turns until nothing is left to do, and returns how many of them have reached the limit.
func (q *bulkQueue) finish() (limited int) {
	for {
		switch out := q.turn(); {
		case out.Unfinished:
			limited++
		case out.Propose == nil && len(out.Lends) == 0:
			return limited
		}
	}
}

func (q *bulkQueue) attach(id core.ConsumerID, credit int32) core.Consumer {
	who := core.Consumer{Incarnation: 1, ID: id}
	q.Attach(who, 1, &core.Attach{Consumer: id, Messages: credit, Bytes: 1 << 40}, nil)
	return who
}

func (q *bulkQueue) failOver() {
	q.Follow()
	q.Queue, q.follower = q.follower, q.Queue
	q.Lead(q.now)
}

func (q *bulkQueue) expect(what string, got, want int64) {
	if q.t.Helper(); got != want {
		q.t.Errorf("%s: got %d, want %d", what, got, want)
	}
}

func (q *bulkQueue) expectSplit() {
	q.t.Helper()
	if turns := q.finish(); turns < bulkMessages/bulkLimit*3/4 {
		q.t.Errorf("only %d turns have reached the limit", turns)
	}
}

func TestExpiryTakesSeveralTurnsAndDeliversNoExpiredMessage(t *testing.T) {
	for _, failOver := range []bool{false, true} {
		q := newBulkQueue(t, core.QueueSettings{TTLMs: -1}, func(i int, r *core.Record) {
			if i < bulkMessages-1 {
				r.Expires = 50
			}
		})
		q.now.Wall = 50
		if q.turn(); failOver {
			q.failOver()
		}
		q.attach(1, -1)
		q.expectSplit()
		q.expect("expired", q.follower.Gone(Expired), bulkMessages-1)
		q.expect("delivered", int64(len(q.lent)), 1)
	}
}

func TestPublishersCannotOutrunTheExpiry(t *testing.T) {
	q := newBulkQueue(t, core.QueueSettings{TTLMs: -1}, func(int, *core.Record) {})
	q.now.Wall = 50
	q.publish(10*bulkLimit, func(_ int, r *core.Record) { r.Expires = 50 })
	q.turn()
	q.expect("expired in one turn", q.Gone(Expired), 10*bulkLimit)
}

func TestDelayedMessagesBecomeReadyInSeveralTurnsAndInOrder(t *testing.T) {
	q := newBulkQueue(t, core.QueueSettings{TTLMs: -1}, func(i int, r *core.Record) { r.NotBefore = core.Stamp(2*bulkMessages - i) })
	q.attach(1, 1)
	q.now.Wall = 2 * bulkMessages
	q.expectSplit()
	q.expect("first delivery", int64(q.lent[0].Offset), 0)
}

func TestLowerByteLimitTakesSeveralTurns(t *testing.T) {
	q := newBulkQueue(t, core.QueueSettings{TTLMs: -1}, func(int, *core.Record) {})
	q.Set(core.QueueSettings{TTLMs: -1, DropHead: true, BytesMax: 1})
	q.expectSplit()
	q.expect("dropped", q.follower.Gone(OverLength), bulkMessages-1)
}

func alternatePriorities(i int, r *core.Record) { r.Priority = uint8(i % 2) }

func TestPurgeOfPrioritiesTakesSeveralTurnsAndKeepsLaterMessages(t *testing.T) {
	q := newBulkQueue(t, core.QueueSettings{TTLMs: -1, Priorities: 1}, alternatePriorities)
	q.expect("purged", q.Purge(), bulkMessages)
	q.expect("bytes", q.Inspect().Bytes, 0)
	q.attach(1, -1)
	if q.turn(); q.Purged() {
		t.Error("the purge is reported as committed after its first part")
	}
	q.publish(2, alternatePriorities)
	if q.expectSplit(); !q.Purged() {
		t.Error("the purge is not reported as committed")
	}
	q.expect("purged on the follower", q.follower.Gone(Purged), bulkMessages)
	q.expect("delivered", int64(len(q.lent)), 2)
}

func TestMessagesOfADepartedConsumerReturnInSeveralTurnsAndInOrder(t *testing.T) {
	depart := func() *bulkQueue {
		q := newBulkQueue(t, core.QueueSettings{TTLMs: -1}, func(int, *core.Record) {})
		who := q.attach(1, -1)
		q.finish()
		q.Detach(who)
		q.turn()
		q.expect("ready", q.Inspect().Ready, bulkMessages)
		q.lent = nil
		return q
	}
	q := depart()
	q.attach(2, -1)
	q.expectSplit()
	q.expect("delivered again", int64(len(q.lent)), bulkMessages)
	for i, l := range q.lent {
		if l.Offset != core.Offset(i) || l.Returned != 1 {
			t.Fatalf("delivery %d is %+v", i, l)
		}
	}
	q = depart()
	q.expect("purged meanwhile", q.Purge(), bulkMessages)
	q = depart()
	q.failOver()
	q.expect("ready after a failover", q.Inspect().Ready, bulkMessages)
	q = depart()
	_, entries := q.Suspend()
	q.apply(&entries[0])
	q.expect("counted before a suspension", int64(q.follower.state.returns.len()), bulkMessages)
}

func TestOffsetMapAgreesWithAMap(t *testing.T) {
	const offsets = 3000
	var m *offsetMap[int32]
	model, random := map[core.Offset]int32{}, rand.New(rand.NewPCG(1, 1))
	clone, cloneModel := m, map[core.Offset]int32{}
	for round := range int32(300) {
		if round%10 == 0 {
			equal(t, "an earlier clone is unchanged", maps.Equal(maps.Collect(clone.all()), cloneModel), true)
			clone, cloneModel = m.clone(), maps.Clone(model)
		}
		from := core.Offset(random.IntN(offsets))
		to := from + core.Offset(random.IntN(1<<random.IntN(12)))
		if random.IntN(2) == 0 {
			erase(&m, from, to)
			maps.DeleteFunc(model, func(o core.Offset, _ int32) bool { return from <= o && o <= to })
		} else {
			for o, step := from, core.Offset(1+random.IntN(3)); o <= to; o += step {
				put(&m, o, round+1)
				model[o] = round + 1
			}
		}
		var keys []core.Offset
		for o := range m.all() {
			keys = append(keys, o)
		}
		if !slices.Equal(keys, slices.Sorted(maps.Keys(model))) || m.len() != len(model) {
			t.Fatalf("round %d: the map has %d offsets and lists %d, want %d", round, m.len(), len(keys), len(model))
		}
		for o := range core.Offset(2 * offsets) {
			if m.get(o) != model[o] {
				t.Fatalf("round %d: offset %d has %d, want %d", round, o, m.get(o), model[o])
			}
		}
	}
	if erase(&m, 0, offsetMax); m != nil {
		t.Error("an empty map is not nil")
	}
}

func TestReturningConsumerKeepsItsMessages(t *testing.T) {
	q := newBulkQueue(t, core.QueueSettings{TTLMs: -1}, func(int, *core.Record) {})
	who := q.attach(1, -1)
	q.finish()
	q.expect("delivered", int64(len(q.lent)), bulkMessages)
	q.DetachNode(who.Incarnation)
	q.Attach(who, 1, &core.Attach{Consumer: 1, Messages: -1, Bytes: 1 << 40}, []core.OffsetRange{{From: 0, To: bulkMessages - 1}})
	q.finish()
	q.expect("delivered after the consumer has returned", int64(len(q.lent)), bulkMessages)
}

func TestLowerLimitDeliversNoExcessMessage(t *testing.T) {
	q := newBulkQueue(t, core.QueueSettings{TTLMs: -1}, func(int, *core.Record) {})
	q.Set(core.QueueSettings{TTLMs: -1, DeliveryLimit: -1, DropHead: true, BytesMax: 1})
	q.turn()
	q.attach(1, -1)
	q.finish()
	q.expect("delivered", int64(len(q.lent)), 1)
}

func TestWorkOfATurnIsCountedAndLimited(t *testing.T) {
	d := newDriver(t, plain, 0)
	turn := func(limit, work int, unfinished bool) {
		t.Helper()
		if limit >= 0 {
			d.LimitWork(limit)
		}
		out := d.turn()
		equal(t, "work, and whether some is left", []any{out.Work, out.Unfinished}, []any{work, unfinished})
		d.commit()
	}
	d.publish(slices.Repeat([]core.Record{{Expires: 1010}}, 30)...)
	turn(0, 0, false)
	d.pass(10)
	turn(0, 0, true)
	turn(4, 4, true)
	d.add(2)
	d.add(1)
	turn(4, 19, true) // each new message adds five
	turn(never, 7, false)

	d.change(func(s *core.QueueSettings) { s.TTLMs, s.Priorities = 10, 1 })
	d.publish(core.Record{}, core.Record{Priority: 1}, core.Record{}, core.Record{}, core.Record{Priority: 1}, core.Record{})
	turn(0, 0, false)
	d.pass(10)
	turn(1, 1, true) // one range
	turn(math.MaxInt, 4, false)
}

func TestOnlyLargeReturnsArePostponed(t *testing.T) {
	for _, c := range []struct {
		held  core.Offset
		leave func(*driver)
		work  int
	}{
		{returnsAtOnceMax, func(d *driver) { d.Detach(consumerOn(1)) }, 0},
		{returnsAtOnceMax + 1, func(d *driver) { d.Detach(consumerOn(1)) }, returnsAtOnceMax + 1},
		{returnsAtOnceMax + 1, func(d *driver) { d.End(core.NotExist) }, 0},
		{returnsAtOnceMax + 1, func(d *driver) { d.Detach(consumerOn(1)); d.Missing(7) }, returnsAtOnceMax},
	} {
		d := newDriver(t, plain, 0)
		d.addSized(c.held, 0)
		d.consume(1, -1)
		d.advance(0)
		c.leave(d)
		equal(t, "unacknowledged messages", d.Inspect().Lent, 0)
		equal(t, "work", d.turn().Work, c.work)
		audit(t, d.Queue)
		equal(t, "postponed work", d.lead.postponed != nil, false)
	}
}

func TestOnlyFragmentedLanesArePurgedLater(t *testing.T) {
	const atOnce = purgeSegmentsMax * wordSize / 2
	purge := func(ranges int) *driver {
		d := newDriver(t, plain, 0)
		for o := range core.Offset(ranges) {
			d.extend(extended{OffsetRange: between(2*o, 2*o), bytes: 1})
		}
		d.advance(0)
		equal(t, "purged messages, and whether that is committed", []any{d.Purge(), d.Purged()}, []any{ranges, false})
		return d
	}
	equal(t, "work at the limit", purge(atOnce).turn().Work, 0)
	d := purge(atOnce + 1)
	d.Missing(2)
	d.LimitWork(5)
	equal(t, "work of a limited turn", d.turn().Work, 5)
	audit(t, d.Queue)
	d.has(0, "purged 1024, missing 1")
	d = purge(atOnce + 1)
	_, entries := d.Suspend()
	d.apply(&entries[0])
	d.has(0, "purged 1025")
}

func TestPublishersCannotOutrunTheExpiryOfDistinctDeadlines(t *testing.T) {
	const messages = 2 * blockSize
	q := newBulkQueue(t, core.QueueSettings{TTLMs: -1}, func(int, *core.Record) {})
	q.now.Wall = 50 + messages
	q.publish(messages, func(i int, r *core.Record) { r.Expires = core.Stamp(50 + i) })
	q.turn()
	q.expect("expired in one turn", q.Gone(Expired), messages)
}

func TestNewLeaderResumesUntilElapsedDelaysAreHandled(t *testing.T) {
	q := newBulkQueue(t, core.QueueSettings{TTLMs: -1}, func(_ int, r *core.Record) { r.NotBefore = 50 })
	q.failOver()
	equal(t, "resuming before the delays end", q.Resuming(), false)
	q.now.Wall = 50
	q.finish()
	q.failOver()
	for turns := 0; q.Resuming() && turns < bulkMessages; turns++ {
		q.turn()
	}
	equal(t, "still resuming", q.Resuming(), false)
	q.expect("purged", q.Purge(), bulkMessages)
}

func TestUnfinishedExpiryDoesNotTrimABurstBeforeItsDelivery(t *testing.T) {
	d := newDriver(t, plain, 0)
	d.consume(1, 0)
	d.publish(slices.Repeat([]core.Record{{Expires: 1010}}, 12)...)
	d.advance(0)
	d.change(func(s *core.QueueSettings) { s.DropHead, s.LengthMax = true, 10 })
	d.LimitWork(0)
	d.turn()
	d.pass(10)
	d.LimitWork(5) // brings the queue within its limit
	d.turn()
	d.add(20)
	d.credit(1, core.Credit{Messages: 20})
	d.has(0, "unacked 20, expired 12")
}

func TestMessagesThatExpireImmediatelyDisplaceNoOthers(t *testing.T) {
	for _, limit := range []int64{10, 40} {
		d := newDriver(t, withDefaults(core.QueueSettings{DropHead: true, LengthMax: limit}), 5)
		d.consume(1, 0)
		d.publish(slices.Repeat([]core.Record{{Expires: core.ExpiresAtOnce}}, 30)...)
		d.Hold(true) // this turn forfeits the quota of the arrivals
		d.advance(0)
		d.Hold(false)
		d.LimitWork(2)
		equal(t, "unfinished", d.turn().Unfinished, true)
		d.add(20)
		d.credit(1, core.Credit{Messages: 100})
		d.advance(0)
		equal(t, "dropped messages", d.Gone(OverLength), 0)
	}
}
