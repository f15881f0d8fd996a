package queue

import (
	"trine/internal/core"
	"trine/internal/core/record"
)

// Bounds of forwarding.
const (
	routingMax = 256 // handed out and not answered
	retryMin   = 100 * core.Millisecond
	retryMax   = 10 * core.Second
)

// attempt is a message that is being forwarded.
type attempt struct {
	why     core.ForwardReason
	refused int       // how often
	at      core.Time // when to try again; 0: handed out, or to be timed
}

// limit gives up the oldest ready messages above the queue's limits, where it does
// not refuse the newest. Messages that wait for a retry count, but stay.
func (l *leader) limit(q *Queue) {
	if !q.set.DropHead {
		return
	}
	if most, limited := limitOf(q.set.LengthMax); limited {
		for most = max(most-l.retrying.n, 0); l.ready > most; {
			l.discardHead(q, core.ForwardOverLength, l.ready-most)
		}
	}
	if most, limited := limitOf(q.set.BytesMax); limited {
		for l.ready > 0 && l.bytes+l.retryBytes > most {
			l.discardHead(q, core.ForwardOverLength, 1)
		}
	}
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
	for _, r := range l.lanes[lane].list(from, to) {
		l.leave(&q.state, lane, r.From, r.To)
		l.giveUp(q, why, r.From, r.To)
	}
}

// Purge drops the ready messages and those that wait for a retry, with the next proposal, and counts them: during a
// Hold only those that cannot be in anybody's hands. They are gone once Purged says so.
func (q *Queue) Purge() int64 {
	l := q.lead
	if l == nil {
		return 0
	}
	n, from := l.ready+l.retrying.n, core.Offset(0)
	if l.hold {
		from = l.under
	}
	for i := range l.lanes {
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
	for _, r := range l.retrying.list(from, offsetMax) {
		l.undelay(&q.state, r.From, r.To)
		l.purge(r.From, r.To)
	}
	return n - l.ready - l.retrying.n
}

func (l *leader) purge(from, to core.Offset) {
	l.says().settle(Purged, from, to)
	l.purged.add(from, to)
}

// Purged says whether all that Purge dropped is gone for good: a later leader does not have it.
func (q *Queue) Purged() bool { return q.lead == nil || q.lead.purged.empty() }

// Missing ends a message whose bytes are no longer there: retention took them, or
// damage. It leaves the hands that it was lent into.
func (q *Queue) Missing(o core.Offset) {
	l := q.lead
	if l == nil || !q.state.live.has(o) {
		return
	}
	l.forget(q, o, o)
	delete(l.routing, o)
	l.says().settle(Missing, o, o)
}

// forward hands out what was given up, a bounded number at a time, in order.
func (l *leader) forward(q *Queue, now core.Now, out *Effects) {
	waiting := l.retries[:0]
	for _, o := range l.retries {
		a, ok := l.routing[o]
		switch {
		case !ok:
			continue
		case a.at == 0:
			a.at = now.Mono + min(retryMin<<min(a.refused-1, 10), retryMax)
		case a.at <= now.Mono:
			a.at = 0
			l.routing[o] = a
			out.Forwards = append(out.Forwards, l.forwarding(q, o, a.why))
			continue
		}
		l.routing[o] = a
		waiting = append(waiting, o)
	}
	l.retries = waiting
	for l.forwards.len() > 0 && len(l.routing) < routingMax {
		f := l.forwards.front()
		if f.From > f.To {
			l.forwards.pop()
			continue
		}
		o := f.From
		f.From++
		if !q.state.live.has(o) {
			continue
		}
		if l.routing == nil {
			l.routing = make(map[core.Offset]attempt)
		}
		l.routing[o] = attempt{why: f.why}
		out.Forwards = append(out.Forwards, l.forwarding(q, o, f.why))
	}
}

func (l *leader) forwarding(q *Queue, o core.Offset, why core.ForwardReason) Forwarding {
	return Forwarding{o, why, l.returns(&q.state, o), l.tracked[o].Annotations}
}

// Forwarded says what became of a Forwarding: routed, or refused. A refused one is tried again
// where the queue forwards at least once, or where nobody could try yet; else it is dropped.
func (q *Queue) Forwarded(o core.Offset, err error) {
	l := q.lead
	if l == nil {
		return
	}
	a, ok := l.routing[o]
	switch {
	case !ok || a.at != 0:
	case err == nil:
		delete(l.routing, o)
		l.says().settle(Forwarded, o, o)
	case q.set.ForwardRetry || notAttempted(err):
		a.refused++
		l.routing[o] = a
		l.retries = append(l.retries, o)
	default:
		delete(l.routing, o)
		l.says().settle(Unforwarded, o, o)
	}
}

// notAttempted reports whether a forward failed because its target takes no messages at present.
func notAttempted(err error) bool {
	k := core.KindOf(err)
	return k == core.Unavailable || k == core.NoLeader || k == core.NotWritable
}
