package queue

import (
	"slices"

	"trine/internal/core"
)

// A dead letter is stored only in its source queue until its targets have it, so an unused queue must outlive its dead
// letters. It does not wait for messages that arrive after its deletion became due. Otherwise, a queue that keeps
// receiving messages would never be deleted. An auto-delete queue also does not wait for a target that has failed,
// because clients cannot declare it again until it is gone.

// abandoned reports whether an auto-delete queue has lost its last consumer.
func (l *leader) abandoned(q *Queue) bool { return l.unused && q.set.AutoDelete }

// postponeDeletion reports whether a deletion that is due must wait for dead letters. Call it in every Turn.
func (l *leader) postponeDeletion(q *Queue, now core.Now, due, unfinished bool) bool {
	if !due || len(q.set.ForwardTo) == 0 || q.state.live.empty() || l.abandoned(q) && len(l.backlogs) > 0 {
		l.deletionEnd = 0
		return false
	}
	if l.deletionEnd == 0 {
		l.deletionEnd = q.state.next
	}
	mayBeOverdue := unfinished || l.hold || !timeKnown(now)
	return mayBeOverdue || l.hasDeadLetters(&q.state, l.deletionEnd)
}

// hasDeadLetters reports whether a message before end waits to be forwarded, even if that is not committed yet.
func (l *leader) hasDeadLetters(s *state, end core.Offset) bool {
	for why := range s.given {
		if !s.given[why].empty() && s.given[why].first() < end {
			return true
		}
	}
	precedes := func(g given) bool { return g.From < end }
	proposes := func(entry []byte) bool {
		var f facts
		err := f.parse(entry)
		core.Assert(err == nil, "failed to parse a queue entry written by this node: %v", err)
		return slices.ContainsFunc(f.given, precedes)
	}
	return l.next != nil && slices.ContainsFunc(l.next.given, precedes) ||
		slices.ContainsFunc(l.flight.list[l.flight.head:], proposes) || slices.ContainsFunc(l.lost, proposes)
}

// DeadLettering reports whether the leader is forwarding messages before end, and none of their targets has failed.
func (q *Queue) DeadLettering(end core.Offset) bool {
	l := q.lead
	return l != nil && len(q.set.ForwardTo) > 0 && len(l.backlogs) == 0 && l.hasDeadLetters(&q.state, end)
}

// AutoDeleting reports whether an auto-delete queue has lost its last consumer, and is forwarding its last dead letters.
func (q *Queue) AutoDeleting() bool {
	l := q.lead
	return l != nil && l.abandoned(q) && l.deletionEnd != 0
}
