package queue

import (
	"math/bits"

	"trine/internal/core"
)

// The lanes contain only the beginning of a long backlog with several priorities. The other ready messages are in
// leader.unsorted, from which a lane takes its own, one block at a time, when it runs out of them.

// sortAtOnceMax is the number of messages that a new leader sorts without waiting for a Turn.
const sortAtOnceMax = 256

// laneMask is a set of the lanes of priorities.
type laneMask [4]uint64

func (m *laneMask) add(lane int)      { m[lane>>6] |= 1 << (lane & 63) }
func (m *laneMask) has(lane int) bool { return m[lane>>6]>>(lane&63)&1 != 0 }

// readySet returns the messages of a lane without its back, or the unsorted ones for the index after the last lane.
func (l *leader) readySet(i int) *ranges {
	if i == len(l.lanes) {
		return &l.unsorted
	}
	return &l.lanes[i].ranges
}

// resetLanes replaces the lanes, once all ready messages are in l.unsorted.
func (l *leader) resetLanes(q *Queue) {
	s := &q.state
	l.lanes, l.top, l.returnOrder = nil, 0, due{}
	for i := range s.table.blocks {
		s.table.blocks[i].index.lanes = nil
	}
	if l.unsorted.n <= sortAtOnceMax {
		l.unsorted.eachOffset(0, offsetMax, func(o core.Offset) { l.place(q, o) })
		l.unsorted = ranges{}
		return
	}
	if only, ok := q.onlyLane(s.table.blocks); ok {
		l.useLane(only).ranges, l.unsorted = l.unsorted, ranges{}
		return
	}
	for i := q.lane(priorityMax); i >= 0; i-- {
		l.useLane(i).partial = true
	}
}

// onlyLane returns the lane of all messages in some blocks, if the summaries show that there is only one.
func (q *Queue) onlyLane(blocks []block) (lane int, ok bool) {
	if q.lane(priorityMax) == 0 {
		return 0, true
	}
	for i := range blocks {
		c := q.state.table.summary(&blocks[i], priorityField)
		if c.width > 0 || i > 0 && q.lane(priority(c.base)) != lane {
			return 0, false
		}
		lane = q.lane(priority(c.base))
	}
	return lane, true
}

// relane sorts the ready messages again after a change of the settings. Those at the back return to their old places.
func (l *leader) relane(q *Queue) {
	for i := range l.lanes {
		ln := &l.lanes[i]
		if ln.segments() > l.unsorted.segments() {
			l.unsorted, ln.ranges = ln.ranges, l.unsorted
		}
		l.unsorted.addAll(&ln.ranges)
		for ln.back.len() > 0 {
			o := ln.back.pop().offset
			l.unsorted.add(o, o)
		}
	}
	l.resetLanes(q)
	if l.reserved != nil {
		l.reserved.renewalDue = true
	}
	l.review = &trackedReview{takeover: l.review != nil && l.review.takeover}
}

// placeNew puts new messages into their lane, unless that is large.
func (l *leader) placeNew(lane int, from, to core.Offset) {
	ln := l.useLane(lane)
	if !ln.partial && len(ln.chunks) > 1 {
		ln.partial, ln.sortedTo = true, from
	}
	if ln.partial {
		l.unsorted.add(from, to)
	} else {
		ln.add(from, to)
	}
}

// headSorted lowers l.top, and reports whether that lane contains the next message. A message must be ready.
func (l *leader) headSorted() bool {
	for {
		switch ln := &l.lanes[l.top]; {
		case ln.partial:
			return !ln.empty() && ln.first() < ln.sortedTo
		case !ln.empty() || ln.back.len() > 0:
			return true
		}
		core.Assert(l.top > 0, "%d messages are ready, but all priority levels are empty", l.ready)
		l.top--
	}
}

// sortHead sorts messages until the next one is known. It reports false if that must continue in a later Turn.
func (l *leader) sortHead(q *Queue) bool {
	for !l.headSorted() {
		if !l.proceed() {
			return false
		}
		l.refill(q, l.top)
	}
	return true
}

// refill extends a partial lane by the next block that may have messages for it.
func (l *leader) refill(q *Queue, lane int) {
	t, ln := &q.state.table, &l.lanes[lane]
	o, ok := l.unsorted.next(ln.sortedTo)
	if !ok {
		ln.partial = false
		return
	}
	first := t.search(o)
	i := first
	for i+1 < len(t.blocks) && t.blocks[i].index.lanes != nil && !t.blocks[i].index.lanes.has(lane) {
		i++
	}
	b := &t.blocks[i]
	l.work += int32(i-first) / rowsPerWork
	l.sortBlock(q, b, lane)
	ln.sortedTo = b.last() + 1
	_, ln.partial = l.unsorted.next(ln.sortedTo)
}

// sortBlock moves a block's unsorted messages of one lane there, and records which lanes it has messages for.
func (l *leader) sortBlock(q *Queue, b *block, lane int) {
	var found laneMask
	var priorities [wordSize]int64
	t, rows := &q.state.table, int32(0)
	for w := wordOf(b.base); w <= wordOf(b.last()); w++ {
		own, rest := uint64(0), l.unsorted.word(w)
		t.readWord(b, priorityField, w, rest, &priorities)
		for ; rest != 0; rest &= rest - 1 {
			bit := bits.TrailingZeros64(rest)
			n := q.lane(priority(priorities[bit]))
			found.add(n)
			if n == lane {
				own |= 1 << bit
			}
			rows++
		}
		if own != 0 {
			l.unsorted.setBits(w, own, 0)
			l.lanes[lane].setBits(w, own, fullWord)
		}
	}
	l.work += rows / rowsPerWork
	if b.last() < q.state.next { // no more messages can arrive in it
		b.index.lanes = new(found)
	}
}
