package queue

import (
	"maps"

	"trine/internal/core"
)

// A consumer is absent if the leader has detached it because its node is unreachable. Its client may still be
// connected, so a queue that is deleted when it is unused waits for the node to return.

// recordAbsence notes that c is being detached although its client has not asked for that.
func (l *leader) recordAbsence(q *Queue, c *consumer) {
	if c.counted && (q.set.AutoDelete || q.set.IdleMs > 0) {
		if l.absent == nil {
			l.absent = map[core.Consumer]core.Time{}
		}
		l.absent[c.id] = 0
	}
}

// ProcessEnded is like DetachNode, for a process whose consumers will not return.
func (q *Queue) ProcessEnded(i core.Incarnation) {
	if q.DetachNode(i); q.lead != nil {
		maps.DeleteFunc(q.lead.absent, func(id core.Consumer, _ core.Time) bool { return id.Incarnation == i })
	}
}

// awaitAbsent forgets the consumers that have been absent for too long. It returns when to call it again, or 0 if no
// consumer is absent.
func (l *leader) awaitAbsent(now core.Time) (next core.Time) {
	if len(l.absent) == 0 {
		return 0
	}
	for id, until := range l.absent {
		if until == 0 {
			until = now + core.SuspensionLimit
			l.absent[id] = until
		}
		if until <= now {
			delete(l.absent, id)
		} else if next == 0 || until < next {
			next = until
		}
	}
	return next
}
