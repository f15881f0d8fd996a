package queue

import "trine/internal/core"

// Priority returns the rank of a record among new messages. Messages with a higher rank are delivered first.
func (q *Queue) Priority(r *core.Record) uint8 { return uint8(q.lane(priorityOf(r))) }

// IsUnsettled reports whether the queue still needs the message at an offset.
func (q *Queue) IsUnsettled(o core.Offset) bool { return q.state.live.has(o) }

// EachUnsettled calls fn with the ranges of unsettled messages between two offsets, in ascending order, until it
// returns false.
func (q *Queue) EachUnsettled(from, to core.Offset, fn func(from, to core.Offset) bool) {
	q.state.live.each(from, to, fn)
}

// lookaheadBlocksMax limits the blocks that one call of Upcoming sorts.
const lookaheadBlocksMax = 16

// Upcoming appends the offsets of up to n ready messages that are likely to be delivered next.
func (q *Queue) Upcoming(offsets []core.Offset, n int) []core.Offset {
	l := q.lead
	if l == nil || l.ready == 0 {
		return offsets
	}
	refills := 0
	for lane := l.top; lane >= 0 && n > 0; lane-- {
		ln := &l.lanes[lane]
		for ; ln.partial && ln.n < int64(n) && refills < lookaheadBlocksMax; refills++ {
			l.refill(q, lane)
		}
		ln.each(0, offsetMax, func(from, to core.Offset) bool {
			for o := from; o <= to && n > 0; o, n = o+1, n-1 {
				offsets = append(offsets, o)
			}
			return n > 0
		})
		if ln.partial {
			break
		}
	}
	return offsets
}
