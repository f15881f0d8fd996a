package election

import (
	"container/heap"

	"trine/internal/core"
)

// expeditedMax limits the groups that are expedited at the same time, because they bypass the limits on campaigns.
const expeditedMax = 64

// CanExpedite reports whether so many groups are queued that their order matters, and Expedite accepts another one.
func (s *Scheduler[G]) CanExpedite() bool {
	return len(s.queue) > overloadedMax && len(s.expedited) < expeditedMax
}

// Expedite moves a group for which a client waits ahead of the queued ones. A voter of a later rank no longer waits
// until the earlier voters have worked through their queues. The caller must check CanExpedite first. Expedite returns
// when to call Run, or false if nothing has changed.
func (s *Scheduler[G]) Expedite(group G, now core.Time) (due core.Time, changed bool) {
	a := s.byGroup[group]
	if a == nil || a.urgent || a.expedited {
		return 0, false
	}
	heap.Remove(&s.queue, a.index)
	if a.deferred && !a.advanced && a.campaigns == 0 {
		a.deferred, a.due = false, now
	}
	a.expedited = true
	heap.Push(&s.expedited, a)
	return max(a.due, now), true
}
