package progress

import (
	"trine/internal/core"
	"trine/internal/core/queue"
)

// fencedRangesMax limits the ranges that completeFencedQueues puts into a report, which must fit into a response to
// another node.
const fencedRangesMax = 1 << 21

// completeFencedQueues replaces the states of fenced queues that were truncated at core.QueueStateRangesMax. Such a state
// is the last one before a switch, so the other cluster would deliver the omitted messages again. The ranges are listed
// outside the loop.
func (t *Tracker) completeFencedQueues(x *report) {
	type truncated struct {
		state    *core.QueueState // not read until the report is delivered
		snapshot *queue.Snapshot
	}
	var queues []truncated
	for i := range x.Streams {
		if p := &x.Streams[i]; p.Role == core.RoleFenced && p.Queue != nil && p.Queue.Known < p.Committed {
			queues = append(queues, truncated{p.Queue, t.Replicas.Get(p.Stream).Queue.Snapshot()})
		}
	}
	if len(queues) == 0 {
		return
	}
	x.computing = true
	t.Loop.Compute(func() {
		room := fencedRangesMax
		for _, q := range queues {
			s := q.snapshot.State(room)
			if ranges := len(s.Unsettled) + len(s.Returned) + len(s.GivenUp); ranges <= room && s.Known > q.state.Known {
				*q.state, room = *s, room-ranges
			}
		}
	}, func() { x.computing = false })
}
