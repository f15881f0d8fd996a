package queue

import (
	"maps"
	"math"
	"slices"

	"trine/internal/core"
)

// With core.QueueOptions.TrackReturns, each returned message has a core.TrackedMessage until it is settled. The leader
// has its own map of them, which is ahead of the facts by the entries that are not applied yet.

// tracking is the part of a leader that handles tracked returns.
type tracking struct {
	tracked         map[core.Offset]core.TrackedMessage
	lastOrder       int64
	annotationBytes int // in tracked
	dropped         int // annotations that did not fit since the last Turn

	// Entries of the two heaps are not removed with their message, so they must be checked before use.
	returnOrder due    // of the lane of returned messages; the stamp is TrackedMessage.Order
	retrying    ranges // returned messages that wait for their NotBefore
	retryBytes  int64  // of retrying
	retryTimes  due
}

// resumeTracking initializes a new leader from the facts. It removes the messages that are not due from open.
func (l *leader) resumeTracking(s *state, open *ranges, now core.Now) {
	l.tracked = maps.Clone(s.tracked)
	for _, o := range slices.Sorted(maps.Keys(l.tracked)) {
		t := l.tracked[o]
		l.lastOrder = max(l.lastOrder, t.Order)
		l.annotationBytes += len(t.Annotations)
		if t.NotBefore > 0 && (t.NotBefore > now.Wall || !timeKnown(now)) && open.remove(o, o) == 1 {
			l.delay(s, o)
			l.retryTimes.list = append(l.retryTimes.list, timed{t.NotBefore, o})
		}
	}
	l.retryTimes.init()
}

// track records that a consumer has given up a message. A negative notBefore is a delay that the next Turn converts
// to a time.
func (l *leader) track(o core.Offset, requeued bool, notBefore core.Stamp, m *core.Modification) {
	t := l.tracked[o]
	l.lastOrder++
	t.Offset, t.Order, t.NotBefore = o, l.lastOrder, notBefore
	if requeued && t.Requeued < math.MaxInt32/2 { // leaves room for the sum with the failed deliveries
		t.Requeued++
	}
	fact := t
	fact.Annotations = nil
	if m != nil && len(m.Annotations) > 0 {
		total := l.annotationBytes - len(t.Annotations) + len(m.Annotations)
		if len(m.Annotations) > core.AnnotationsMax || total > core.QueueAnnotationsMax {
			l.dropped++
		} else {
			l.annotationBytes = total
			t.Annotations = slices.Clone(m.Annotations) // do not retain the message from another node
			fact.Annotations = t.Annotations
		}
	}
	if l.tracked == nil {
		l.tracked = make(map[core.Offset]core.TrackedMessage)
	}
	l.tracked[o] = t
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
	l.retryBytes += s.spans.bytes(o, o)
}

// undelay removes messages from those that wait for their retry, and reports whether there were any.
func (l *leader) undelay(s *state, from, to core.Offset) bool {
	l.retryBytes -= s.bytesIn(&l.retrying, from, to)
	return l.retrying.remove(from, to) > 0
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
		if t := l.tracked[fact.Offset]; t.Order == fact.Order {
			t.NotBefore = fact.NotBefore
			l.tracked[fact.Offset] = t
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
		if o := l.retryTimes.pop().offset; l.tracked[o].NotBefore == at && l.undelay(&q.state, o, o) {
			l.restore(q, o)
		}
	}
}

// firstReturned returns the message that was returned first, of a lane of returned messages that is not empty.
func (l *leader) firstReturned(ln *lane) core.Offset {
	for {
		first := l.returnOrder.list[0]
		if ln.has(first.offset) && l.tracked[first.offset].Order == int64(first.at) {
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
		t.Annotations = s.tracked[t.Offset].Annotations
	}
	if s.tracked == nil {
		s.tracked = make(map[core.Offset]core.TrackedMessage)
	}
	s.tracked[t.Offset] = t
}

// untrack forgets settled messages.
func (l *leader) untrack(from, to core.Offset) {
	if len(l.tracked) == 0 {
		return
	}
	eraseEach(&l.tracked, from, to, func(t core.TrackedMessage) { l.annotationBytes -= len(t.Annotations) })
	if l.tracked == nil {
		l.returnOrder.list = nil
	}
}

// trackedList returns the facts about returned messages, ordered by offset.
func (s *state) trackedList() (all []core.TrackedMessage) {
	for _, o := range slices.Sorted(maps.Keys(s.tracked)) {
		all = append(all, s.tracked[o])
	}
	return all
}
