package queue

import "trine/internal/core"

// priority is a record's priority as it is stored: core.Record.Priority, plus explicit for core.Record.HasPriority.
// It is a fact, whereas the lane that it leads to depends on the settings.
type priority uint16

const (
	explicit    priority = 1 << 8
	priorityMax          = 2*explicit - 1
)

func priorityOf(r *core.Record) priority {
	if r.HasPriority {
		return explicit | priority(r.Priority)
	}
	return priority(r.Priority)
}

// priority returns a live message's priority.
func (s *state) priority(o core.Offset) priority { return priority(s.table.get(priorityField, o)) }

// lane returns the lane of new messages with priority p.
func (q *Queue) lane(p priority) int {
	switch {
	case !q.set.StrictPriorities:
		return int(min(uint8(p), q.set.Priorities))
	case p&explicit == 0:
		return core.StrictPriorityDefault
	}
	return int(min(uint8(p), core.StrictPriorityMax))
}

// returnsLane returns the lane of returned messages, which is above those of all priorities, or -1 if there is none.
func (q *Queue) returnsLane() int {
	switch {
	case !q.set.TrackReturns:
		return -1
	case q.set.StrictPriorities:
		return core.StrictPriorityMax + 1
	}
	return int(q.set.Priorities) + 1
}

// place puts a ready message into the lane in which it belongs.
func (l *leader) place(q *Queue, o core.Offset) {
	t := l.tracked.get(o)
	if t.Order == 0 || !q.set.TrackReturns {
		l.useLane(q.lane(q.state.priority(o))).add(o, o)
		return
	}
	l.useLane(q.returnsLane()).add(o, o)
	l.returnOrder.push(timed{core.Stamp(t.Order), o})
}

// useLane returns a lane to which messages will be added. Lanes are allocated on demand, because most queues use only one.
func (l *leader) useLane(i int) *lane {
	l.top = max(l.top, i)
	if i >= len(l.lanes) {
		l.lanes = append(l.lanes, make([]lane, i+1-len(l.lanes))...)
	}
	return &l.lanes[i]
}
