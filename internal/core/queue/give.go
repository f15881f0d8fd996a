package queue

import (
	"trine/internal/core"
	"trine/internal/core/record"
)

// limit gives up the oldest ready messages above the queue's limits, where it does
// not refuse the newest. Messages that wait for a retry count, but stay.
func (l *leader) limit(q *Queue) {
	if l.dropping = false; !q.set.DropHead {
		return
	}
	for l.excessLength(q) > 0 && l.sortHead(q) && l.proceed() {
		l.discardHead(q, core.ForwardOverLength, l.excessLength(q))
	}
	for l.exceedsBytes(q) && l.sortHead(q) && l.proceed() {
		l.discardHead(q, core.ForwardOverLength, 1)
	}
	l.dropping = l.unfinished && (l.excessLength(q) > 0 || l.exceedsBytes(q))
}

// excessLength returns the number of ready messages above the length limit.
func (l *leader) excessLength(q *Queue) int64 {
	most, limited := limitOf(q.set.LengthMax)
	if !limited {
		return 0
	}
	return max(l.ready-max(most-l.retrying.n, 0), 0)
}

// exceedsBytes reports whether the queue is above its byte limit and has a ready message to drop.
func (l *leader) exceedsBytes(q *Queue) bool {
	most, limited := limitOf(q.set.BytesMax)
	return limited && l.ready > 0 && l.certainBytes() > most
}

// certainBytes returns the size of the messages that count toward the limit, without what is only estimated.
func (l *leader) certainBytes() int64 { return l.bytes.certain() + l.retryBytes.certain() }

// limitOf reads a limit of the settings; false: there is none.
func limitOf(n int64) (most int64, limited bool) { return max(n, 0), n != 0 }

// Full says whether messages of so many bytes are to be refused: the queue has limits,
// refuses the newest, and they do not fit. Who asks adds those that are on their way
// through the log.
func (q *Queue) Full(messages, bytes int64) bool {
	s, l := &q.set, q.leader()
	if s.DropHead || l == nil {
		return false
	}
	if s.ForwardRetry {
		messages, bytes = messages+q.Forwarding(), bytes+q.state.givenBytes.certain()
	}
	length, limited := limitOf(s.LengthMax)
	size, sized := limitOf(s.BytesMax)
	return limited && l.ready+l.retrying.n+messages > length || sized && l.certainBytes()+bytes > size
}

// Deliverable returns how many of the ready messages the consumers have credit for, about how many bytes those have,
// and the credit that remains for further messages. Messages with credit do not count toward a limit.
func (q *Queue) Deliverable() (messages, bytes, remaining int64) {
	l := q.lead
	if l == nil {
		return 0, 0, 0
	}
	credit := l.credit(q)
	messages = min(credit, l.ready)
	if messages > 0 {
		bytes = int64(float64(l.bytes.certain()) * (float64(messages) / float64(l.ready)))
	}
	return messages, bytes, credit - messages
}

// ValueBytes returns how many bytes the messages of a batch add to a queue.
func ValueBytes(c *record.Coder, h *record.Header, batch []byte) int64 {
	n := int64(0)
	if h.Codec() != record.None || c.Each(batch, len(batch), func(_ core.Offset, r *core.Record) bool {
		n += int64(len(r.Value))
		return true
	}) != nil {
		return int64(len(batch) - record.HeaderSize)
	}
	return n
}

// discardHead gives up what would be lent next, and up to most-1 that follow.
func (l *leader) discardHead(q *Queue, why core.ForwardReason, most int64) {
	lane, o, back := l.head(q)
	if back || most == 1 || lane == q.returnsLane() {
		l.take(&q.state, lane, o, back)
		l.giveUp(q, why, o, o)
		return
	}
	to := o + core.Offset(min(most, 1<<40)-1)
	if b := &l.lanes[lane].back; b.len() > 0 {
		to = min(to, b.front().before-1)
	}
	r, _ := l.lanes[lane].firstRange(o, to)
	l.discardRange(q, lane, r, why)
}

// discard drops or dead-letters the messages of a readySet between two offsets, within the limit of the Turn.
func (l *leader) discard(q *Queue, lane int, from, to core.Offset, why core.ForwardReason) {
	for {
		r, ok := l.readySet(lane).firstRange(from, to)
		if !ok || !l.proceed() {
			return
		}
		l.discardRange(q, lane, r, why)
	}
}

func (l *leader) discardRange(q *Queue, lane int, r core.OffsetRange, why core.ForwardReason) {
	l.countRange(r)
	l.leave(&q.state, l.readySet(lane), r.From, r.To)
	l.giveUp(q, why, r.From, r.To)
}

// Purge drops the ready messages and those that wait for a retry or to be forwarded, and returns their number. During
// a Hold, it keeps those that a consumer may have. Purged reports when the change is committed. The caller must wait
// while the queue is Resuming.
func (q *Queue) Purge() int64 {
	l := q.lead
	if l == nil {
		return 0
	}
	if end := min(int64(q.state.next), 1<<noteBits-1); end > noteValue(l.taken[notePurge]) {
		l.note(notePurge, end)
	}
	ready := l.purgeReady(q)
	return ready + l.purgeForwards(q)
}

// PurgedBelow returns the offset that the next message had at the last purge. The settled messages below it must not be
// shown, although they may still be stored.
func (q *Queue) PurgedBelow() core.Offset { return core.Offset(noteValue(q.state.sessions[notePurge])) }

// purgeReady is Purge without the messages that wait to be forwarded.
func (l *leader) purgeReady(q *Queue) int64 {
	l.continueReturns(q)
	n, from := l.ready+l.retrying.n, core.Offset(0)
	if l.hold {
		from = l.holdBelow
	}
	for i := range l.lanes {
		for l.lanes[i].back.len() > 0 {
			o := l.lanes[i].back.front().offset
			l.take(&q.state, i, o, true)
			l.purge(o, o)
		}
	}
	purgeFrom := func(set *ranges) {
		purged := set.clone()
		purged.remove(0, from-1)
		set.remove(from, offsetMax)
		l.purgeSet(purged)
	}
	var kept []ranges
	l.ready = 0
	for i := range len(l.lanes) + 1 {
		set := l.readySet(i)
		purgeFrom(set)
		kept, l.ready = append(kept, *set), l.ready+set.n
	}
	purgeFrom(&l.retrying)
	l.bytes, l.retryBytes = q.state.measure(kept...), q.state.measure(l.retrying)
	return n - l.ready - l.retrying.n
}

func (l *leader) purge(from, to core.Offset) {
	l.says().settle(Purged, from, to)
	l.purged.add(from, to)
}

// Purged reports whether the changes of Purge and Requeue have been applied.
func (q *Queue) Purged() bool {
	l := q.lead
	return l == nil || l.purged.empty() && (l.postponed == nil || len(l.postponed.purging) == 0)
}

// Missing ends a message whose bytes are no longer there: retention took them, or
// damage. It leaves the hands that it was lent into.
func (q *Queue) Missing(o core.Offset) {
	l := q.lead
	if l == nil || !q.state.live.has(o) {
		return
	}
	l.forget(q, o, o)
	l.endAttempt(o)
	l.waiting.remove(o, o)
	l.says().settle(Missing, o, o)
}
