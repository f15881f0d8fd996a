package queue

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"trine/internal/core"
)

// auditor compares the counters and indexes of a queue with a recount.
type auditor struct {
	t reporter
	q *Queue
	s *state
	l *leader
}

// audit checks the invariants that hold after every turn. It visits each live message.
func audit(t reporter, q *Queue) {
	a := auditor{t, q, &q.state, q.lead}
	if a.facts(); a.l != nil {
		a.places()
		a.readyMessages()
		a.consumers()
		a.forwards()
	}
}

func (a *auditor) must(ok bool, rule string) {
	if !ok {
		a.t.Helper()
		a.t.Fatalf("broken invariant: %s", rule)
	}
}

// wellFormed reports whether a set consists of ascending segments that cannot be joined, in chunks of the permitted sizes.
func wellFormed(s *ranges) bool {
	n, previous := int64(0), segment{last: -1}
	for _, chunk := range s.chunks {
		if len(chunk.list) == 0 || len(chunk.list) > chunkMax {
			return false
		}
		for _, g := range chunk.list {
			if g.first <= previous.last || g.last < g.first || g.bits == 0 || g.first < g.last && g.bits != fullWord ||
				g.first == previous.last+1 && g.bits&previous.bits == fullWord {
				return false
			}
			n, previous = n+g.count(), g
		}
	}
	return n == s.n
}

// within checks that a set contains only messages of another, and returns their size.
func (a *auditor) within(set, all *ranges, rule string) (bytes int64) {
	a.must(wellFormed(set), "sets are well-formed")
	set.eachOffset(0, a.s.next-1, func(o core.Offset) {
		a.must(all.has(o), rule)
		bytes += a.s.size(o)
	})
	return bytes
}

func (a *auditor) facts() {
	s, givenBytes := a.s, int64(0)
	a.must(a.within(&s.live, &s.live, "") == s.bytes.total, "state.bytes is the size of the live messages")
	for i := range s.given {
		givenBytes += a.within(&s.given[i], &s.live, "only live messages are given up")
	}
	a.must(givenBytes == s.givenBytes.total, "givenBytes is the size of the messages that were given up")
	a.table()
	for o := range s.returns.all() {
		a.must(s.live.has(o), "only live messages have counts")
	}
	for o := range s.tracked.from(0) {
		a.must(s.live.has(o), "only live messages are tracked")
	}
	a.progress(s.progress)
	a.must(len(s.spans.list) == 0 || s.spans.list[0].to >= a.q.Oldest(), "spans below the oldest message are dropped")
}

func (a *auditor) table() {
	s, t := a.s, &a.s.table
	var delayed ranges
	messages, memory := int64(0), 0
	for i, b := range t.blocks {
		live, bytes := int32(0), int64(0)
		s.live.eachOffset(b.base, b.last(), func(o core.Offset) {
			live, bytes = live+1, bytes+t.get(sizeField, o)
			if t.get(notBeforeField, o) != 0 && s.reason(o) == 0 {
				delayed.add(o, o)
			}
		})
		a.must(live > 0 && live == b.live && bytes == b.bytes, "a block has live messages, and counts them")
		a.must((b.packed == nil) == (i == len(t.blocks)-1 && len(t.open) > 0), "only the last block can be open")
		messages, memory = messages+int64(live), memory+b.packed.memory()
	}
	a.must(messages == s.live.n && memory == t.packedBytes, "the table has each live message, and counts its memory")
	a.must((s.delayed == nil) == delayed.empty(), "state.delayed exists if a message has a delay")
	if d := s.delayed; d != nil {
		a.must(d.n == delayed.n && a.within(&d.ranges, &delayed, "delayed messages have a delay") == d.bytes.total,
			"state.delayed counts the messages with a delay")
	}
}

func (a *auditor) progress(m progressMap) {
	for _, r := range m.list() {
		a.must(a.s.reason(r.From) != 0 && a.s.reason(r.To) != 0, "only messages that were given up have progress")
	}
}

// uncommitted returns the decisions that are not applied yet.
func (a *auditor) uncommitted() (f facts) {
	for _, data := range slices.Concat(a.l.flight.list[a.l.flight.head:], a.l.lost) {
		a.must(f.parse(data) == nil, "proposals are valid")
	}
	if a.l.next != nil {
		f.then(a.l.next)
	}
	return f
}

// places checks that each live message is in exactly one place.
func (a *auditor) places() {
	s, l, f := a.s, a.l, a.uncommitted()
	var placed, decided ranges
	d := cmp.Or(l.deadlines, new(deadlines))
	place := func(o core.Offset) {
		a.must(s.live.has(o) && !placed.has(o), "no message is in two places, or in one after it was settled")
		placed.add(o, o)
	}
	sets := []*ranges{&l.retrying, &l.unsorted, &d.delayed, &decided}
	for i := range l.lanes {
		sets = append(sets, &l.lanes[i].ranges)
		for _, b := range l.lanes[i].back.list[l.lanes[i].back.head:] {
			place(b.offset)
		}
	}
	for _, c := range l.consumers {
		sets = append(sets, &c.held)
	}
	if p := l.postponed; p != nil {
		for i := range p.returning {
			sets = append(sets, &p.returning[i].held)
		}
		for i := range p.purging {
			sets = append(sets, &p.purging[i])
		}
	}
	ending := slices.Concat(f.settled[:]...)
	for _, g := range f.given {
		ending = append(ending, g.OffsetRange)
	}
	for _, g := range s.givenUp(0, offsetMax) {
		ending = append(ending, g.OffsetRange)
	}
	for _, r := range ending {
		s.live.eachOffset(r.From, r.To, func(o core.Offset) { decided.add(o, o) })
	}
	for _, set := range sets {
		set.eachOffset(0, offsetMax, place)
	}
	a.must(placed.n == s.live.n, "each live message is in some place")
	for _, set := range []*ranges{&l.again, &d.overdue, &d.fleeting, &l.purged, &l.waiting} {
		a.within(set, &s.live, "the leader forgets settled messages")
	}
	a.must(l.counts.len() == 0 || len(f.returned) > 0, "the leader forgets counts once they are facts")
}

func (a *auditor) readyMessages() {
	q, s, l := a.q, a.s, a.l
	var ready, bytes int64
	for i := range l.lanes {
		count := func(o core.Offset) {
			want := q.lane(s.priority(o))
			if l.tracked.get(o).Order != 0 && q.set.TrackReturns {
				want = q.returnsLane()
			}
			a.must(i == want && i <= l.top, "each ready message is in its lane, at or below top")
			ready, bytes = ready+1, bytes+s.size(o)
		}
		l.lanes[i].eachOffset(0, offsetMax, count)
		for _, b := range l.lanes[i].back.list[l.lanes[i].back.head:] {
			count(b.offset)
		}
	}
	l.unsorted.eachOffset(0, offsetMax, func(o core.Offset) {
		i, lanes := q.lane(s.priority(o)), s.table.block(o).index.lanes
		a.must(i <= l.top && l.lanes[i].partial && o >= l.lanes[i].sortedTo && (lanes == nil || lanes.has(i)),
			"each unsorted message will be found by its lane")
		ready, bytes = ready+1, bytes+s.size(o)
	})
	a.must(ready == l.ready && bytes == l.bytes.total, "ready and bytes count the lanes")
	a.must(a.within(&l.retrying, &s.live, "retrying messages are live") == l.retryBytes.total, "retryBytes is the size of retrying")
	annotations := 0
	for o, m := range l.tracked.from(0) {
		a.must(s.live.has(o) && m.NotBefore >= 0, "tracked messages are live, and their retry is scheduled")
		annotations += len(m.Annotations)
	}
	a.must(annotations == l.tracked.value().annotationBytes, "annotationBytes is the size of the annotations")
}

func (a *auditor) consumers() {
	q, l := a.q, a.l
	var queued []*consumer
	for i, g := range l.groups {
		a.must(i == 0 || l.groups[i-1].priority < g.priority, "groups ascend")
		for _, c := range g.ring.list[g.ring.head:] {
			a.must(c.Priority == g.priority, "a consumer is in the group of its priority")
			queued = append(queued, c)
		}
	}
	var exclusive *consumer
	lent, counting, listed, eligible := l.returningCount(), 0, 0, false
	for _, c := range l.consumers {
		a.must(l.byName[c.id] == c, "byName contains each consumer")
		a.must(c.queued || !l.served(q, c), "a consumer that can receive messages is in its group")
		for flag, list := range map[*bool][]*consumer{&c.queued: queued, &c.drain: l.drains, &c.disconnected: l.disconnected} {
			if a.must(*flag == slices.Contains(list, c), "the flags of a consumer match the lists"); *flag {
				listed++
			}
		}
		if lent += c.held.n; c.counted {
			counting, eligible = counting+1, eligible || !c.Paused
			if c.Exclusive {
				exclusive = c
			}
		}
	}
	a.must(len(l.byName) == len(l.consumers) && listed == len(queued)+len(l.drains)+len(l.disconnected),
		"no list contains a consumer twice, or one that has left")
	a.must(lent == l.lent && counting == l.counting && exclusive == l.exclusive, "the totals and the exclusive consumer match")
	if !l.hold {
		a.must((l.active != nil) == (q.set.SingleActive && eligible), "there is an active consumer if there can be one")
		a.must(l.active == nil || l.active.counted && !l.active.Paused, "the active consumer is eligible")
		a.must(!l.yields() || !l.active.held.empty(), "a higher priority waits only for unacknowledged messages")
		a.must(!l.activityChanged, "changes of activity are reported")
	}
}

func (a *auditor) forwards() {
	s, l, f := a.s, a.l, a.uncommitted()
	attempts := map[*backlog]int{}
	for _, b := range l.routing {
		attempts[b]++
	}
	a.must(attempts[nil] == l.attempts().first && len(l.targets) == len(l.backlogs), "first attempts and targets match their sources")
	for i, b := range l.backlogs {
		a.must(attempts[b] == b.inFlight && l.targets[i] == b.target, "inFlight and targets match their sources")
	}
	a.progress(l.progress)
	settling := slices.Concat(f.settled[:]...)
	for why := range s.given {
		s.given[why].eachOffset(0, offsetMax, func(o core.Offset) {
			_, routing := l.routing[o]
			settled := slices.ContainsFunc(settling, func(r core.OffsetRange) bool { return r.From <= o && o <= r.To })
			fresh := slices.ContainsFunc(l.forwards.list[l.forwards.head:], func(r forward) bool { return r.From <= o && o <= r.To })
			fresh = fresh || l.unordered != nil && l.unordered[why].has(o) || l.inherited != nil && l.inherited[why].has(o)
			fresh = fresh || why == int(core.ForwardSetAside) && l.setAside.has(o) != l.purged.has(o)
			settled = settled || slices.ContainsFunc(f.given, func(g given) bool { return g.why == core.ForwardSetAside && g.From <= o && o <= g.To })
			waits := l.waiting.has(o) && slices.ContainsFunc(l.backlogs, func(b *backlog) bool { return b.offsets.has(o) })
			a.must(routing || settled || fresh || waits, "each dead letter has another attempt before it, or is being settled")
			a.must(!settled || !routing && !l.waiting.has(o), "a dead letter that is being settled has no further attempt")
		})
	}
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func chance(r *rand.Rand, oneIn int) bool { return r.IntN(oneIn) == 0 }

func randomSettings(r *rand.Rand) core.QueueSettings {
	return core.QueueSettings{TTLMs: oneOf[int64](r, -1, -1, -1, -1, 0, 90), LengthMax: oneOf[int64](r, 0, 0, 6),
		BytesMax: oneOf[int64](r, 0, 0, 20), ForwardTo: oneOf(r, nil, []byte("x")), DeliveryLimit: oneOf[int32](r, -1, 1),
		Priorities: oneOf[uint8](r, 0, 2), DropHead: chance(r, 2), SingleActive: chance(r, 2), ForwardRetry: chance(r, 2),
		ReturnToBack: chance(r, 2), QueueOptions: core.QueueOptions{StrictPriorities: chance(r, 4), TrackReturns: chance(r, 2),
			DisconnectedMs: oneOf[int64](r, 0, 70), Retry: core.RetryDelay{Failed: chance(r, 2), MinMs: 30, MaxMs: 50}}}
}

// randomConsumerCall does something that a consumer or its node can do.
func (d *driver) randomConsumerCall(r *rand.Rand) {
	n, some := 1+r.IntN(3), between(d.Oldest()+core.Offset(r.IntN(3)), d.Next()-core.Offset(r.IntN(3)))
	switch r.IntN(12) {
	case 0, 1, 2:
		d.Attach(consumerOn(n), 1, &core.Attach{Messages: oneOf[int32](r, -1, 0, 2, 4), Renew: chance(r, 2), Priority: r.Int32N(3),
			Exclusive: chance(r, 12), Aside: chance(r, 8), Paused: chance(r, 8)}, d.Unacked(some.From, some.To))
	case 3, 4:
		d.credit(n, core.Credit{Messages: r.Int32N(3), Drain: chance(r, 4), Stop: chance(r, 8), Pause: chance(r, 4), Resume: chance(r, 2)})
	case 5:
		oneOf(r, d.Detach, d.DetachGracefully)(consumerOn(n))
	case 6:
		oneOf(r, d.DetachNode, d.ProcessEnded)(core.Incarnation(n))
	default:
		d.settle(n, core.Verdict{From: some.From, To: some.To, Outcome: core.Accept + core.Outcome(r.IntN(6)),
			Modify: oneOf(r, nil, &core.Modification{Annotations: make([]byte, r.IntN(3))})})
	}
}

// randomCall does something that the shard can do.
func (d *driver) randomCall(r *rand.Rand) {
	switch attempts := d.attempts(); r.IntN(24) {
	case 0, 1, 2, 3:
		for range 1 + r.IntN(3) {
			d.publish(core.Record{Value: make([]byte, r.IntN(6)), Priority: uint8(r.IntN(3)), HasPriority: chance(r, 2),
				Expires: oneOf(r, 0, 0, 0, core.ExpiresAtOnce, d.now.Wall+60), NotBefore: oneOf(r, 0, 0, 0, d.now.Wall+40)})
		}
	case 4:
		d.Set(randomSettings(r))
	case 5:
		if d.Hold(false); chance(r, 2) {
			d.failOver(nil)
			d.Hold(chance(r, 2))
		}
	case 6:
		if chance(r, 2) {
			d.Purge()
		}
	case 7:
		for _, x := range d.Unacked(0, offsetMax) {
			attempts = append(attempts, x.From)
		}
		if len(attempts) > 0 {
			d.Missing(oneOf(r, attempts...))
		}
	case 8:
		if len(d.proposed) > 0 {
			d.lose()
		}
	case 9:
		d.Rest()
	case 10, 11, 12:
		for _, o := range attempts {
			d.Forwarded(o, oneOf(r, nil, nil, errRefused, blockedBy(1), blockedBy(1, 2), blockedBy(core.NoTarget)))
		}
	default:
		d.randomConsumerCall(r)
	}
}

// attempts returns the messages for which the queue expects a call of Forwarded.
func (d *driver) attempts() []core.Offset {
	if d.lead == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(d.lead.routing))
}

// expectNothingBeforeTheWakeTime checks that a turn without a cause has no effects.
func (d *driver) expectNothingBeforeTheWakeTime() {
	d.advance(0)
	before, ms := d.counts(), int64(200)
	if d.out.WakeAt != 0 {
		ms = int64((d.out.WakeAt-d.now.Mono)/core.Millisecond) - 1
	}
	if d.has(ms, before); ms < 0 || len(d.seen.Lends)+len(d.seen.Forwards)+len(d.seen.Drained) > 0 {
		d.t.Fatalf("a turn after %d ms, before the wake time, had the effects %+v", ms, d.seen)
	}
}

// Unlike the model, this test combines all settings and calls, and so it checks only what holds for all of them.
func TestInvariantsHoldAfterRandomCalls(t *testing.T) {
	for seed := range uint64(60) {
		t.Run("", func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			d := newDriver(t, randomSettings(r), 0)
			d.state.next = blockSize - core.Offset(seed) // the messages cross the end of a block
			for range 150 {
				d.randomCall(r)
				d.pass(oneOf[int64](r, 0, 0, 10, 30))
				switch d.turn(); r.IntN(8) {
				case 0:
					d.expectNothingBeforeTheWakeTime()
				case 1, 2, 3, 4:
					d.commit()
				}
			}
			d.End(core.NotExist)
			d.Hold(false)
			d.Set(plain)
			d.attach(4, core.Attach{Messages: -1, Settled: true})
			for range 30 {
				d.advance(10_000)
				for _, o := range d.attempts() {
					d.Forwarded(o, nil)
				}
			}
			equal(t, "oldest message at the end", d.Oldest(), d.Next())
		})
	}
}
