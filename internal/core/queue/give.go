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
	if most, limited := limitOf(q.set.LengthMax); limited {
		for most = max(most-l.retrying.n, 0); l.ready > most && l.proceed(); {
			l.discardHead(q, core.ForwardOverLength, l.ready-most)
		}
	}
	if most, limited := limitOf(q.set.BytesMax); limited {
		for l.ready > 0 && l.bytes+l.retryBytes > most && l.proceed() {
			l.discardHead(q, core.ForwardOverLength, 1)
		}
	}
	l.dropping = l.unfinished
}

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
		messages, bytes = messages+q.Forwarding(), bytes+q.state.givenBytes
	}
	length, limited := limitOf(s.LengthMax)
	size, sized := limitOf(s.BytesMax)
	return limited && l.ready+l.retrying.n+messages > length || sized && l.bytes+l.retryBytes+bytes > size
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
	if back || lane == q.returnsLane() {
		l.take(&q.state, lane, o, back)
		l.giveUp(q, why, o, o)
		return
	}
	c, i, _ := l.lanes[lane].at(o)
	to := l.lanes[lane].chunks[c][i].To
	if b := &l.lanes[lane].back; b.len() > 0 {
		to = min(to, b.front().before-1)
	}
	l.discard(q, lane, o, min(to, o+core.Offset(min(most, 1<<40)-1)), why)
}

// discard gives up what a lane has between two offsets.
func (l *leader) discard(q *Queue, lane int, from, to core.Offset, why core.ForwardReason) {
	for i, r := range l.lanes[lane].list(from, to) {
		l.work += int32(min(i, 1)) // the caller has counted the first range
		l.leave(&q.state, lane, r.From, r.To)
		l.giveUp(q, why, r.From, r.To)
	}
}

// Purge drops the ready messages and those that wait for a retry or to be forwarded, and returns their number. During
// a Hold, it keeps those that a consumer may have. Purged reports when the change is committed.
func (q *Queue) Purge() int64 {
	l := q.lead
	if l == nil {
		return 0
	}
	l.continueReturns(q)
	n, from := l.ready+l.retrying.n, core.Offset(0)
	if l.hold {
		from = l.under
	}
	for i := range l.lanes {
		if ln := &l.lanes[i]; from == 0 && len(ln.chunks) > purgeChunksMax {
			p := l.postpone()
			l.ready, p.purging, ln.ranges = l.ready-ln.n, append(p.purging, ln.ranges), ranges{}
		}
		for _, r := range l.lanes[i].list(from, offsetMax) {
			l.leave(&q.state, i, r.From, r.To)
			l.purge(r.From, r.To)
		}
		for l.lanes[i].back.len() > 0 {
			o := l.lanes[i].back.front().offset
			l.take(&q.state, i, o, true)
			l.purge(o, o)
		}
	}
	if l.ready == 0 {
		l.bytes = 0 // including the postponed messages
	}
	for _, r := range l.retrying.list(from, offsetMax) {
		l.undelay(&q.state, r.From, r.To)
		l.purge(r.From, r.To)
	}
	return n - l.ready - l.retrying.n + l.purgeForwards(q)
}

func (l *leader) purge(from, to core.Offset) {
	l.says().settle(Purged, from, to)
	l.purged.add(from, to)
}

// Purged says whether all that Purge dropped is gone for good: a later leader does not have it.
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
