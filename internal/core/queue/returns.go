package queue

import (
	"math"
	"slices"

	"trine/internal/core"
)

// With core.QueueOptions.TrackReturns, each returned message has a core.TrackedMessage until it is settled. The leader
// has its own map of them, which is ahead of the facts by the entries that are not applied yet.

// tracking is the part of a leader that handles tracked returns.
type tracking struct {
	tracked *trackedMap
	review  *trackedReview // usually nil
	dropped int            // annotations that did not fit since the last Turn

	// Entries of the two heaps are not removed with their message, so they must be checked before use.
	returnOrder due    // of the lane of returned messages; the stamp is TrackedMessage.Order
	retrying    ranges // returned messages that wait for their NotBefore
	retryBytes  volume // of retrying
	retryTimes  due
}

// trackedReview is a pass over the returned messages, after a takeover or a change of the lanes. Those that it has not
// reached count as ready, so a Turn must finish it before it delivers or drops a message.
type trackedReview struct {
	next     core.Offset
	takeover bool
}

// reviewTracked moves returned messages to their lane, or to those that wait for their retry.
func (l *leader) reviewTracked(q *Queue, now core.Now) {
	s := &q.state
	for o, t := range l.tracked.from(l.review.next) {
		if !l.proceed() {
			l.review.next = o
			return
		}
		switch {
		case l.review.takeover && t.NotBefore > 0 && (t.NotBefore > now.Wall || !timeKnown(now)):
			found := l.pull(s, o) || l.cancelDelay(o, o)
			if found {
				l.delay(s, o)
				l.retryTimes.push(timed{l.limitRetry(q, t, now), o})
			}
		case q.set.TrackReturns && !l.useLane(q.returnsLane()).has(o):
			wasReady := l.pull(s, o)
			if wasReady {
				l.restore(q, o)
			}
		}
	}
	l.review = nil
}

// track records that a consumer has given up a message. A negative notBefore is a delay that the next Turn converts
// to a time.
func (l *leader) track(o core.Offset, requeued bool, notBefore core.Stamp, m *core.Modification) {
	t := l.tracked.get(o)
	t.Offset, t.Order, t.NotBefore = o, l.tracked.value().lastOrder+1, notBefore
	if requeued && t.Requeued < math.MaxInt32/2 { // leaves room for the sum with the failed deliveries
		t.Requeued++
	}
	fact := t
	fact.Annotations = nil
	if m != nil && len(m.Annotations) > 0 {
		total := l.tracked.value().annotationBytes - len(t.Annotations) + len(m.Annotations)
		if len(m.Annotations) > core.AnnotationsMax || total > core.QueueAnnotationsMax {
			l.dropped++
		} else {
			t.Annotations = slices.Clone(m.Annotations) // do not retain the message from another node
			fact.Annotations = t.Annotations
		}
	}
	l.tracked = l.tracked.with(t)
	n := l.says()
	n.tracked = append(n.tracked, fact)
}

// retryTime returns the value of notBefore for a call of track, or 0 if the message is ready immediately.
func (q *Queue) retryTime(failed bool, failures int32, m *core.Modification) core.Stamp {
	r := &q.set.Retry
	switch {
	case m != nil && m.NotBefore != 0:
		return min(max(m.NotBefore, 0), stampMax)
	case r.MinMs <= 0 || failed && !r.Failed || !failed && !r.Requeued:
		return 0
	}
	delay := min(max(r.MinMs, r.MaxMs), int64(stampMax))
	if n := int64(max(failures, 1)); r.MinMs <= delay/n {
		delay = r.MinMs * n
	}
	return -core.Stamp(delay)
}

// stampMax limits delivery times and delays, so that sums of them can still be encoded.
const stampMax = core.Stamp(1) << 50

// delay adds a message to those that wait for their retry.
func (l *leader) delay(s *state, o core.Offset) {
	l.retrying.add(o, o)
	l.retryBytes.add(s, o, o)
}

// undelay removes messages from those that wait for their retry, and reports whether there were any.
func (l *leader) undelay(s *state, from, to core.Offset) bool {
	return l.retryBytes.removeFrom(s, &l.retrying, from, to) > 0
}

// scheduleRetries sets the timers of the messages that were returned since the last Turn.
func (l *leader) scheduleRetries(now core.Now) {
	if l.next == nil {
		return
	}
	for i := range l.next.tracked {
		fact := &l.next.tracked[i]
		if fact.NotBefore >= 0 {
			continue
		}
		fact.NotBefore = max(now.Wall, 0) - fact.NotBefore
		if t := l.tracked.get(fact.Offset); t.Order == fact.Order {
			t.NotBefore = fact.NotBefore
			l.tracked = l.tracked.with(t)
			l.retryTimes.push(timed{t.NotBefore, t.Offset})
		}
	}
}

// retryDue makes the returned messages ready whose time has come.
func (l *leader) retryDue(q *Queue, now core.Now) {
	if l.retrying.empty() {
		l.retryTimes.list = nil
	}
	for timeKnown(now) {
		at, ok := l.retryTimes.first()
		if !ok || at > now.Wall || !l.proceed() {
			return
		}
		if o := l.retryTimes.pop().offset; l.tracked.get(o).NotBefore == at && l.undelay(&q.state, o, o) {
			l.restore(q, o)
		}
	}
}

// firstReturned returns the message that was returned first, of a lane of returned messages that is not empty.
func (l *leader) firstReturned(ln *lane) core.Offset {
	for {
		first := l.returnOrder.list[0]
		if ln.has(first.offset) && l.tracked.get(first.offset).Order == int64(first.at) {
			return first.offset
		}
		l.returnOrder.pop()
	}
}

// applyTracked applies a fact about a returned message.
func (s *state) applyTracked(t core.TrackedMessage) {
	if !s.live.has(t.Offset) {
		return
	}
	if len(t.Annotations) == 0 {
		t.Annotations = s.tracked.get(t.Offset).Annotations
	}
	s.tracked = s.tracked.with(t)
}

// untrack forgets settled messages.
func (l *leader) untrack(from, to core.Offset) {
	if l.tracked == nil {
		return
	}
	l.tracked = l.tracked.without(from, to)
	if l.tracked == nil {
		l.returnOrder.list = nil
	}
}

// trackedList returns the facts about returned messages, ordered by offset.
func (s *state) trackedList() (all []core.TrackedMessage) {
	for _, t := range s.tracked.from(0) {
		all = append(all, t)
	}
	return all
}
