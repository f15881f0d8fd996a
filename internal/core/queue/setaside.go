package queue

import "trine/internal/core"

// With core.QueueOptions.SetAside, a message that exceeds the delivery limit and has nowhere to go is given up with the
// reason core.ForwardSetAside. It is neither delivered nor forwarded, and does not expire, until Requeue makes it ready
// again. Its counters are deleted, so that it needs no more memory than a ready message.

// requeueMax limits the work of one call of Requeue.
const requeueMax = 4096

// SetAside returns the number of messages that are set aside. Only the leader reports them.
func (q *Queue) SetAside() int64 {
	if q.lead == nil {
		return 0
	}
	return q.lead.setAside.n
}

// Requeue makes the oldest messages ready that were set aside, and returns their number. It stops before a message that
// would exceed a length limit, because the queue might drop another one for it. Purged reports when the change is applied.
func (q *Queue) Requeue() (n int64) {
	l := q.lead
	if l == nil {
		return 0
	}
	lengthMax, hasLengthMax := limitOf(q.set.LengthMax)
	bytesMax, hasBytesMax := limitOf(q.set.BytesMax)
	length := l.ready + l.retrying.n + l.purged.n
	bytes := l.bytes.total + l.retryBytes.total + q.state.measure(l.purged).total
	var requeued ranges
	for ; n < requeueMax && !l.setAside.empty(); n++ {
		o := l.setAside.first()
		length, bytes = length+1, bytes+int64(q.state.size(o))
		if hasLengthMax && length > lengthMax || hasBytesMax && bytes > bytesMax {
			break
		}
		l.setAside.remove(o, o)
		requeued.add(o, o)
	}
	l.purged.addAll(&requeued)
	l.says().requeued = append(l.says().requeued, requeued.all()...)
	return n
}

// applySetAside is the part of Queue.give that is specific to core.ForwardSetAside.
func (q *Queue) applySetAside(from, to core.Offset) {
	q.forgetHistory(from, to)
	if q.lead != nil {
		q.lead.setAside.add(from, to)
	}
}

// applyRequeue makes the messages in a range ready, if they are set aside.
func (q *Queue) applyRequeue(requeued core.OffsetRange) {
	s, l := &q.state, q.lead
	for _, r := range s.gives(core.ForwardSetAside).list(requeued.From, requeued.To) {
		s.removeGiven(r.From, r.To)
		q.forgetHistory(r.From, r.To) // a following queue may have adopted new counters
		if l == nil {
			continue
		}
		l.setAside.remove(r.From, r.To)
		l.purged.remove(r.From, r.To)
		l.again.add(r.From, r.To)
		for o := r.From; o <= r.To; o++ {
			if s.expires(o) > core.ExpiresAtOnce { // a new leader has no timer for it
				l.useDeadlines().overdue.add(o, o)
			}
			l.restore(q, o)
		}
	}
}

// forgetHistory deletes what the queue knows about earlier attempts to deliver or forward some messages.
func (q *Queue) forgetHistory(from, to core.Offset) {
	s := &q.state
	erase(&s.returns, from, to)
	s.progress.set(from, to, "")
	if s.tracked != nil {
		s.tracked = s.tracked.without(from, to)
	}
	if l := q.lead; l != nil {
		l.progress.set(from, to, "")
		l.untrack(from, to)
	}
}
