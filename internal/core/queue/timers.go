package queue

import (
	"math"
	"math/bits"

	"trine/internal/core"
)

// A leader has no timer for each message. For expirations, and again for delays, it keeps a heap of blocks with a lower
// bound for the deadlines in each. When that bound is due, it computes one for each word of the block, and when one of
// those is due, it reads the word's deadlines from the table. The field of the deadline selects the kind of timer.

// deadlines is the part of a leader that handles the expirations and delays of single messages.
type deadlines struct {
	timers   [2]due // by field
	delayed  ranges // waiting for the end of their delay
	overdue  ranges // whose expiration has been handled, even if they were not ready then
	fleeting ranges // to be given up unless they can be delivered at once
}

func (l *leader) useDeadlines() *deadlines {
	if l.deadlines == nil {
		l.deadlines = new(deadlines)
	}
	return l.deadlines
}

// cancelDelay removes messages from those that wait for the end of their delay, and reports whether there were any.
func (l *leader) cancelDelay(from, to core.Offset) bool {
	return l.deadlines != nil && l.deadlines.delayed.remove(from, to) > 0
}

// blockTimer has lower bounds for the pending deadlines in a block.
type blockTimer struct {
	earliest core.Stamp              // 0 if there is none; otherwise, the heap contains it
	words    *[blockWords]core.Stamp // nil until the block is due
}

const (
	noDeadline     = core.Stamp(math.MaxInt64)
	staleTimersMax = 16 // in a heap, beside one for each block
)

// deadline converts a stored deadline to the current cluster time.
func (l *leader) deadline(f field, o core.Offset, stored core.Stamp) core.Stamp {
	if f == expiresField {
		return max(l.expiryTime(o, stored), 1)
	}
	return max(l.delayTime(o, stored), 1)
}

// resetTimers computes the bounds of all blocks from their summaries.
func (l *leader) resetTimers(s *state) {
	shift := l.lowestShift()
	for _, f := range []field{expiresField, notBeforeField} {
		for i := range s.table.blocks {
			b := &s.table.blocks[i]
			b.index.timers[f] = blockTimer{}
			if c := s.table.summary(b, f); c.lowest() != 0 {
				b.index.timers[f].earliest = max(core.Stamp(c.lowest())+shift, 1)
				l.useDeadlines()
			}
		}
		if l.deadlines != nil {
			l.rebuildTimers(s, f)
		}
	}
}

func (l *leader) rebuildTimers(s *state, f field) {
	heap := &l.deadlines.timers[f]
	heap.list = heap.list[:0]
	for i := range s.table.blocks {
		if b := &s.table.blocks[i]; b.index.timers[f].earliest != 0 {
			heap.list = append(heap.list, timed{b.index.timers[f].earliest, b.base})
		}
	}
	heap.init()
}

// startTimer makes the bounds include the deadline of a live message.
func (l *leader) startTimer(s *state, f field, o core.Offset, stored core.Stamp) {
	b, at := s.table.block(o), l.deadline(f, o, stored)
	t := &b.index.timers[f]
	if w := wordOf(o - b.base); t.words != nil {
		t.words[w] = min(t.words[w], at)
	}
	if t.earliest != 0 && t.earliest <= at {
		return
	}
	t.earliest = at
	l.useDeadlines().timers[f].push(timed{at, b.base})
	if len(l.deadlines.timers[f].list) > 2*len(s.table.blocks)+staleTimersMax {
		l.rebuildTimers(s, f)
	}
}

// firstTimer returns the block with the earliest bound and that bound, or nil.
func (l *leader) firstTimer(s *state, f field) (*block, core.Stamp) {
	for heap := &l.deadlines.timers[f]; len(heap.list) > 0; heap.pop() {
		first := heap.list[0]
		if b := s.table.block(first.offset); b != nil && b.index.timers[f].earliest == first.at {
			return b, first.at
		}
	}
	return nil, 0
}

// runTimers handles the deadlines that are due, within the limit of the Turn. Expirations are ordered by time and offset.
func (l *leader) runTimers(q *Queue, f field, now core.Now) {
	for l.deadlines != nil && timeKnown(now) {
		b, at := l.firstTimer(&q.state, f)
		if b == nil || at > now.Wall || !l.hasQuota() {
			return
		}
		t := &b.index.timers[f]
		if t.words == nil {
			t.words = new([blockWords]core.Stamp)
			for w := range t.words {
				_, t.words[w] = l.scanWord(&q.state, f, b, w, 0)
			}
		}
		through, earliest := at, noDeadline
		if f == notBeforeField {
			through = now.Wall // the order does not matter
		}
		for w := range t.words {
			if t.words[w] <= through && l.hasQuota() {
				l.fireWord(q, f, b, w, through)
			}
			earliest = min(earliest, t.words[w])
		}
		if earliest == noDeadline {
			*t = blockTimer{}
		} else {
			heap := &l.deadlines.timers[f]
			t.earliest, heap.list[0].at = earliest, earliest
			heap.down(0)
		}
	}
}

// fireWord handles the deadlines in a word up to a time. It updates the word's bound if it has handled all of them.
func (l *leader) fireWord(q *Queue, f field, b *block, w int, through core.Stamp) {
	mask, next := l.scanWord(&q.state, f, b, w, through)
	if mask == 0 {
		l.work++
	}
	for more := mask != 0; more; more = mask != 0 && l.hasQuota() { // the scan may have used up the quota
		l.work++
		if o := lowest(wordOf(b.base)+int64(w), mask); f == expiresField {
			l.expireOne(q, o)
		} else {
			l.deadlines.delayed.remove(o, o)
			l.restore(q, o)
		}
		mask &= mask - 1
	}
	if mask == 0 {
		b.index.timers[f].words[w] = next
	}
}

// scanWord returns the messages of a word with a pending deadline up to a time, and the earliest later deadline.
func (l *leader) scanWord(s *state, f field, b *block, w int, through core.Stamp) (mask uint64, next core.Stamp) {
	word, next := wordOf(b.base)+int64(w), noDeadline
	pending := l.deadlines.delayed.word(word)
	if f == expiresField {
		pending = s.live.word(word) &^ l.deadlines.overdue.word(word)
		for i := range s.given {
			pending &^= s.given[i].word(word)
		}
	}
	if b.packed != nil { // the rows of the only open block are cheap to read
		l.work += 1 + int32(bits.OnesCount64(pending))/rowsPerWork
	}
	if pending == 0 {
		return 0, next
	}
	var stored [wordSize]int64
	s.table.readWord(b, f, word, pending, &stored)
	shifted := l.corrections != nil || len(l.clocks) > 1
	for ; pending != 0; pending &= pending - 1 {
		at := core.Stamp(stored[bits.TrailingZeros64(pending)])
		if at == 0 {
			continue
		}
		if shifted {
			at = l.deadline(f, lowest(word, pending), at)
		}
		if at <= through {
			mask |= 1 << bits.TrailingZeros64(pending)
		} else {
			next = min(next, at)
		}
	}
	return mask, next
}
