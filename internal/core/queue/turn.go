package queue

import (
	"slices"

	"trine/internal/core"
)

// lostRetry is how long a proposal that was not appended waits.
const lostRetry = 20 * core.Millisecond

// Turn gives what follows from all that happened since the last one. It lends only
// what is applied and reserved.
func (q *Queue) Turn(now core.Now, out *Effects) {
	out.reset()
	l := q.lead
	if l == nil {
		return
	}
	l.followClock(q, now)
	disconnectAt := l.expireDisconnected(q, now)
	l.restoreDue(q, now)
	l.activateReservations()
	l.reportActivity(q, out)
	out.DroppedAnnotations, l.dropped = l.dropped, 0
	if !l.hold { // what may be in hands is not given up
		l.discardDeleted(q, now)
		if l.expire(q, now); l.dropping {
			l.limit(q)
		}
	}
	if l.blocked = l.unfinished; !l.blocked {
		l.lendAll(q, now, out)
	}
	if !l.hold && !l.blocked { // a message that waits only for a reservation can be delivered
		l.expireUnlent(q)
		if !l.unfinished { // messages that are about to expire must not displace others
			l.limit(q)
		}
	}
	l.forward(q, now, out)
	l.drained(q, out)
	l.continuePurge()
	l.endTurn(out)
	l.keepRules(q)
	out.Ended = append(out.Ended, l.ended...)
	l.ended = l.ended[:0]
	if l.removeAt != 0 && l.removeAt <= now.Mono {
		l.removeAt, l.unused = 0, true
	}
	absentUntil := l.awaitAbsent(now.Mono)
	if l.used || l.unused && !l.unusedSeen || l.counting > 0 {
		l.usedAt = now.Mono
	}
	idleAt := l.idleAt(q)
	idle := idleAt != 0 && idleAt <= now.Mono
	kept := l.postponeDeletion(q, now, absentUntil == 0 && (idle || l.abandoned(q)), out.Unfinished) || absentUntil != 0
	out.Used, out.Unused, out.Idle = l.used, l.unused && !kept, idle && !kept
	l.used, l.unused = false, l.unused && kept
	l.unusedSeen = l.unused
	more, proposeAt := l.proposeDue(q, now, out)
	out.WakeAt = l.wake(q, now)
	for _, at := range []core.Time{idleAt, l.removeAt, disconnectAt, absentUntil, proposeAt} {
		if at > now.Mono && (out.WakeAt == 0 || at < out.WakeAt) {
			out.WakeAt = at
		}
	}
	if more {
		out.WakeAt = now.Mono
	}
	if len(l.lost) > 0 && (out.WakeAt == 0 || out.WakeAt > l.redoAt) {
		out.WakeAt = l.redoAt
	}
}

// proposeDue sets out.Propose unless the decisions can wait. It reports whether some did not fit, or until when they wait.
func (l *leader) proposeDue(q *Queue, now core.Now, out *Effects) (more bool, at core.Time) {
	l.reserve(q)
	switch {
	case l.next.empty() || len(l.lost) > 0:
	case now.Mono < l.deferUntil && l.next.onlyAcks():
		at = l.deferUntil
	default:
		out.Propose, more = l.propose(out)
	}
	return more, at
}

// restoreDue handles the returns, delays and lost proposals that are due. It must precede the deliveries of a Turn.
func (l *leader) restoreDue(q *Queue, now core.Now) {
	if l.review != nil {
		l.reviewTracked(q, now)
	}
	l.continueReturns(q)
	l.scheduleRetries(now)
	l.redo(now)
	if l.deadlines != nil {
		l.runTimers(q, notBeforeField, now)
	}
	l.resuming = l.resuming && l.unfinished
	l.retryDue(q, now)
}

// idleAt gives when the queue has been unused for long enough to go; 0: not at all.
func (l *leader) idleAt(q *Queue) core.Time {
	if q.set.IdleMs <= 0 || l.counting > 0 {
		return 0
	}
	return after(l.usedAt, q.set.IdleMs)
}

// redo puts lost proposals, when their time has come, before what was decided since.
func (l *leader) redo(now core.Now) {
	if len(l.lost) == 0 {
		return
	}
	if l.redoAt == 0 {
		l.redoAt = now.Mono + lostRetry
	}
	if l.redoAt > now.Mono {
		return
	}
	l.redoAt = 0
	l.mergeLost()
}

// mergeLost puts the lost proposals before what was decided since.
func (l *leader) mergeLost() {
	all := new(facts)
	for _, b := range l.lost {
		var f facts
		err := f.parse(b)
		core.Assert(err == nil, "failed to parse a queue entry written by this node: %v", err)
		all.then(&f)
	}
	all.then(l.says())
	l.lost, l.next = l.lost[:0], all
}

// propose gives the bytes of what was decided, or of as much as fits an entry; more
// says that something is left.
func (l *leader) propose(out *Effects) (b []byte, more bool) {
	part := l.next
	if l.next.count() > rangesMax {
		part, more = l.next.cut(rangesMax), true
	}
	out.scratch = part.encode(out.scratch[:0])
	part.reset()
	b = slices.Clone(out.scratch)
	l.flight.push(b)
	return b, more
}

// lendAll lends, in the order of lanes and offsets, while somebody has credit.
func (l *leader) lendAll(q *Queue, now core.Now, out *Effects) {
	s := &q.state
	for l.ready > 0 {
		c := l.pick(q)
		if c == nil {
			return
		}
		l.blocked = !l.sortHead(q)
		if l.blocked {
			return
		}
		ln, o, back := l.head(q)
		if l.hold && o < l.holdBelow || !l.useReservation(q, o) {
			l.blocked = true
			return
		}
		size := l.take(s, ln, o, back)
		if back && q.overdue(o, now) {
			l.giveUp(q, core.ForwardExpired, o, o)
			continue
		}
		lend := Lending{Consumer: c.id, Node: c.node, Offset: o,
			Returned: l.returns(s, o), Again: o < l.under || l.again.has(o)}
		if l.tracked != nil {
			t := l.tracked.get(o)
			lend.Requeued, lend.Annotations = t.Requeued, t.Annotations
		}
		if c.pacer != nil {
			lend.Paced = int(size)
			c.pacer.Assign(lend.Paced)
		}
		out.Lends, q.deliveredEnd = append(out.Lends, lend), max(q.deliveredEnd, o+1)
		c.bytes -= size
		if c.credit != noLimit {
			c.credit--
		}
		if c.Settled { // only in package fronttest; in a cluster, the consumer's node accepts its messages
			l.says().settle(Accepted, o, o)
		} else {
			c.held.add(o, o)
			l.lent++
		}
		l.rotate(q, c)
	}
}

// head returns the next message to deliver, its lane, and whether it is at the lane's back. headSorted must have
// reported true.
func (l *leader) head(q *Queue) (lane int, o core.Offset, back bool) {
	switch ln := &l.lanes[l.top]; {
	case ln.back.len() > 0 && (ln.empty() || ln.back.front().before <= ln.first()):
		return l.top, ln.back.front().offset, true
	case l.top == q.returnsLane():
		return l.top, l.firstReturned(ln), false
	default:
		return l.top, ln.first(), false
	}
}

// take removes the head, and returns its size.
func (l *leader) take(s *state, lane int, o core.Offset, back bool) int64 {
	ln := &l.lanes[lane]
	l.ready--
	if back {
		ln.back.pop()
	} else {
		ln.setBits(wordOf(o), 1<<(o&(wordSize-1)), 0)
	}
	// A release adds the same entry again, so firstReturned would never find this one to be stale.
	if order := l.returnOrder.list; len(order) > 0 && order[0].offset == o {
		l.returnOrder.pop()
	}
	if t := &s.table; len(t.blocks) == 1 && len(t.open) == 1 && s.estimates == nil { // all messages have one size
		size := int64(t.open[0].size)
		l.bytes.total -= size
		return size
	}
	before := l.bytes.total
	l.bytes.remove(s, o, o)
	return before - l.bytes.total
}

// Coming says how many messages are appended and not applied yet. They were there before
// whoever asks now: nobody is told that the queue has nothing until they have come.
func (q *Queue) Coming(n core.Offset) {
	if q.lead != nil {
		q.lead.coming = n
	}
}

// DeferAcks lets Turn postpone a proposal that contains only acknowledgments until the given time.
// Consumers get their credit back immediately in any case.
func (q *Queue) DeferAcks(until core.Time) {
	if q.lead != nil {
		q.lead.deferUntil = until
	}
}

// drained takes credit back from those who asked for it.
func (l *leader) drained(q *Queue, out *Effects) {
	waiting := l.drains[:0]
	for _, c := range l.drains {
		if c.after < 0 {
			c.after = q.state.next + l.coming
		}
		if c.credit > 0 && c.after > q.state.next || l.blocked && (l.ready > 0 || l.unfinished) && l.served(q, c) {
			waiting = append(waiting, c)
			continue
		}
		c.drain = false
		c.credit = min(c.credit, 0)
		out.Drained = append(out.Drained, Drained{c.id, c.node, l.ready + int64(max(c.after-q.state.next, 0))})
	}
	clear(l.drains[len(waiting):])
	l.drains = waiting
}

// wake gives when something becomes of a message by time alone.
func (l *leader) wake(q *Queue, now core.Now) core.Time {
	at := core.Stamp(0)
	sooner := func(s core.Stamp) {
		if at == 0 || s < at {
			at = s
		}
	}
	if s, ok := l.retryTimes.first(); ok {
		sooner(s)
	}
	if l.deadlines != nil {
		if b, s := l.firstTimer(&q.state, notBeforeField); b != nil {
			sooner(s)
		}
		if b, s := l.firstTimer(&q.state, expiresField); b != nil && !l.hold {
			sooner(s)
		}
	}
	if s, ok := l.nextTTL(q); ok && !l.hold {
		sooner(s)
	}
	wake := core.Time(0)
	if at != 0 && timeKnown(now) {
		wake = after(now.Mono, int64(max(at-now.Wall, 1)))
	}
	if retry := l.nextRetry(); retry != 0 && (wake == 0 || retry < wake) {
		wake = retry
	}
	return wake
}

// Count says how the queue is, in numbers.
func (q *Queue) Count() (ready, lent, bytes int64, consumers int) {
	l := q.lead
	if l == nil {
		n := q.state.live.n
		for i := range q.state.given {
			n -= q.state.given[i].n
		}
		return n, 0, q.state.bytes.total, 0
	}
	returning := l.returningCount()
	return l.ready + returning, l.lent - returning, l.bytes.total + l.retryBytes.total, l.counting
}

// Delayed returns the number of returned messages that wait for their retry. Only the leader knows it.
func (q *Queue) Delayed() int64 {
	if q.lead == nil {
		return 0
	}
	return q.lead.retrying.n
}

// Inspect says how the queue is.
func (q *Queue) Inspect() core.QueueInfo {
	var info core.QueueInfo
	info.Ready, info.Lent, info.Bytes, _ = q.Count()
	info.Delayed, info.Forwarding, info.ForwardingBytes = q.Delayed(), q.Forwarding(), q.forwardingBytes()
	l := q.lead
	if l == nil {
		return info
	}
	for _, c := range l.consumers {
		if !c.counted {
			continue
		}
		credit := int32(-1)
		if c.credit != noLimit {
			credit = int32(max(c.credit, 0))
		}
		info.Consumers = append(info.Consumers, core.ConsumerInfo{
			Consumer: c.id, Node: c.node, Tag: c.Tag, Credit: credit, Settled: c.Settled,
			Active: l.isActive(q, c) && !c.Paused,
			Lent:   c.held.n, Priority: c.Priority})
	}
	return info
}
