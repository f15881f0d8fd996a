package queue

import "trine/internal/core"

// Unacked gives the messages among some offsets that consumers have, in order. Only who leads knows.
func (q *Queue) Unacked(from, to core.Offset) []core.OffsetRange {
	if q.lead == nil {
		return nil
	}
	var all ranges
	for _, c := range q.lead.consumers {
		for _, r := range c.held.list(from, to) {
			all.add(r.From, r.To)
		}
	}
	return all.list(from, to)
}
