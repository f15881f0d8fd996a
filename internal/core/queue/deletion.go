package queue

import (
	"slices"

	"trine/internal/core"
)

// A dead letter is stored only in its source queue until its targets have it, so an unused queue must outlive its dead
// letters. It does not wait for messages that arrive after its deletion became due. Otherwise, a queue that keeps
// receiving messages would never be deleted. An auto-delete queue also does not wait for a target that has failed,
// because clients cannot declare it again until it is gone. In both cases, a core.Remnant forwards the rest.

// abandoned reports whether an auto-delete queue has lost its last consumer.
func (l *leader) abandoned(q *Queue) bool { return l.unused && q.set.AutoDelete }

// postponeDeletion reports whether a deletion that is due must wait for dead letters. Call it in every Turn.
func (l *leader) postponeDeletion(q *Queue, now core.Now, due, unfinished bool) bool {
	if !due || len(q.set.ForwardTo) == 0 || q.state.live.empty() || l.abandoned(q) && len(l.backlogs) > 0 {
		l.deletionEnd = 0
		return false
	}
	if l.deletionEnd == 0 || l.deletedAt != 0 {
		l.deletionEnd = q.state.next
	}
	mayBeOverdue := unfinished || l.hold || !timeKnown(now)
	return mayBeOverdue || l.hasDeadLetters(&q.state, l.deletionEnd)
}

// hasDeadLetters reports whether a message before end waits to be forwarded, even if that is not committed yet.
func (l *leader) hasDeadLetters(s *state, end core.Offset) bool {
	for why := range s.given {
		if why != int(core.ForwardSetAside) && !s.given[why].empty() && s.given[why].first() < end {
			return true
		}
	}
	precedes := func(g given) bool { return g.From < end && g.why != core.ForwardSetAside }
	proposes := func(entry []byte) bool {
		var f facts
		err := f.parse(entry)
		core.Assert(err == nil, "failed to parse a queue entry written by this node: %v", err)
		return slices.ContainsFunc(f.given, precedes)
	}
	return l.next != nil && slices.ContainsFunc(l.next.given, precedes) ||
		slices.ContainsFunc(l.flight.list[l.flight.head:], proposes) || slices.ContainsFunc(l.lost, proposes)
}

// DeadLettering reports whether the leader is forwarding messages before end.
func (q *Queue) DeadLettering(end core.Offset) bool {
	l := q.lead
	return l != nil && len(q.set.ForwardTo) > 0 && l.hasDeadLetters(&q.state, end)
}

// AutoDeleting reports whether an auto-delete queue has lost its last consumer, and is forwarding its last dead letters.
func (q *Queue) AutoDeleting() bool {
	l := q.lead
	return l != nil && l.abandoned(q) && l.deletionEnd != 0
}

// MarkDeleted tells the leader of a core.Remnant when its queue was deleted, and detaches all consumers. Call it before
// every Turn.
func (q *Queue) MarkDeleted(at core.Stamp) {
	l := q.leader()
	if l == nil {
		return
	}
	l.deletedAt = max(at, 1)
	for _, c := range slices.Clone(l.consumers) {
		l.detach(q, c, core.Release)
	}
}

// discardDeleted drops the messages of a deleted queue, except for dead letters and those that expired before its deletion.
func (l *leader) discardDeleted(q *Queue, now core.Now) {
	if l.deletedAt == 0 || q.set.Replaced || l.ready+l.retrying.n == 0 || !timeKnown(now) {
		return
	}
	now.Wall = min(now.Wall, l.deletedAt)
	l.expire(q, now)
	if !l.unfinished {
		l.purgeReady(q)
	}
}
