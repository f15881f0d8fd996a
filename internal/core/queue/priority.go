package queue

import (
	"maps"
	"slices"

	"trine/internal/core"
)

// priority is a record's priority as it is stored: core.Record.Priority, plus explicit for core.Record.HasPriority.
// It is a fact, whereas the lane that it leads to depends on the settings.
type priority uint16

const explicit priority = 1 << 8

func priorityOf(r *core.Record) priority {
	if r.HasPriority {
		return explicit | priority(r.Priority)
	}
	return priority(r.Priority)
}

// raised is the live messages of one priority other than 0.
type raised struct {
	priority priority
	live     ranges
}

// withPriority returns the set of live messages that have a priority other than 0, and creates it if necessary.
func (s *state) withPriority(p priority) *ranges {
	i, ok := slices.BinarySearchFunc(s.raised, p, func(r raised, p priority) int { return int(r.priority) - int(p) })
	if !ok {
		s.raised = slices.Insert(s.raised, i, raised{priority: p})
	}
	return &s.raised[i].live
}

// priority returns a live message's priority.
func (s *state) priority(o core.Offset) priority {
	for i := range s.raised {
		if s.raised[i].live.has(o) {
			return s.raised[i].priority
		}
	}
	return 0
}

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

// fillLanes replaces the ready messages with those in open, which it consumes.
func (l *leader) fillLanes(q *Queue, open *ranges) {
	s := &q.state
	l.lanes, l.top, l.ready, l.bytes, l.returnOrder = nil, 0, 0, 0, due{}
	if q.set.TrackReturns {
		for _, o := range slices.Sorted(maps.Keys(l.tracked)) {
			if open.remove(o, o) == 1 {
				l.enterOne(q, o, s.spans.bytes(o, o))
			}
		}
	}
	for _, r := range s.raised {
		for _, part := range r.live.all() {
			for _, p := range open.list(part.From, part.To) {
				open.remove(p.From, p.To)
				l.enter(p.From, p.To, q.lane(r.priority), s.spans.bytes(p.From, p.To))
			}
		}
	}
	for _, p := range open.all() {
		l.enter(p.From, p.To, q.lane(0), s.spans.bytes(p.From, p.To))
	}
}

// enterOne makes a message ready in the lane in which it belongs.
func (l *leader) enterOne(q *Queue, o core.Offset, size int64) {
	t, returned := l.tracked[o]
	if !returned || !q.set.TrackReturns {
		l.enter(o, o, q.lane(q.state.priority(o)), size)
		return
	}
	l.enter(o, o, q.returnsLane(), size)
	l.returnOrder.push(timed{core.Stamp(t.Order), o})
}

// laneAt returns a lane. Lanes are allocated on demand, because most queues use only one.
func (l *leader) laneAt(i int) *lane {
	if i >= len(l.lanes) {
		l.lanes = append(l.lanes, make([]lane, i+1-len(l.lanes))...)
	}
	return &l.lanes[i]
}
