package queue

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"trine/internal/core"
)

// This file writes checkpoints of versions 1 to 3, so that tests can check their reader.

// exactSpansMax limits the spans with exact sizes, as the releases that wrote this format did.
const exactSpansMax = 1 << 15

// listWriter collects the elements of a list, whose length comes before them.
type listWriter struct {
	data    []byte
	n       int
	last    core.Offset
	pending core.OffsetRange // the last range, which may still grow
	open    bool
}

func (w *listWriter) addRange(from, to core.Offset) {
	if !w.open || w.pending.To+1 != from {
		w.flush()
		w.pending.From, w.open = from, true
		w.n++
	}
	w.pending.To = to
}

func (w *listWriter) flush() {
	if w.open {
		w.data, w.last = appendRange(w.data, w.last, w.pending)
		w.open = false
	}
}

func (w *listWriter) addValue(o core.Offset, v int64) {
	w.data = binary.AppendUvarint(binary.AppendVarint(w.data, int64(o-w.last)), uint64(v))
	w.last = o
	w.n++
}

func (w *listWriter) appendTo(b []byte) []byte {
	w.flush()
	return append(binary.AppendUvarint(b, uint64(w.n)), w.data...)
}

func appendList(b []byte, s *ranges) []byte {
	var w listWriter
	s.each(0, offsetMax, func(from, to core.Offset) bool {
		w.addRange(from, to)
		return true
	})
	return w.appendTo(b)
}

// eachNonzero calls fn for ranges of live messages that have the same value in a field, other than 0.
func (s *state) eachNonzero(f field, fn func(from, to core.Offset, value int64)) {
	for i := range s.table.blocks {
		b := &s.table.blocks[i]
		if c := s.table.summary(b, f); c.lowest() == 0 {
			continue
		}
		s.table.eachValue(b, f, &s.live, func(from, to core.Offset, value int64) {
			if value != 0 {
				fn(from, to, value)
			}
		})
	}
}

// encodeLists returns a checkpoint of the lowest version that can express the facts.
func (q *Queue) encodeLists() []byte {
	s := &q.state
	lists := map[int64]*listWriter{}
	s.eachNonzero(priorityField, func(from, to core.Offset, p int64) {
		if lists[p] == nil {
			lists[p] = new(listWriter)
		}
		lists[p].addRange(from, to)
	})
	version, priorities := byte(stateVersion), slices.Sorted(maps.Keys(lists))
	if len(s.progress) > 0 {
		version = stateVersionProgress
	} else if s.tracked != nil || len(priorities) > 0 && slices.Max(priorities) >= int64(explicit) {
		version = stateVersionTracked
	}
	b := binary.AppendUvarint(binary.AppendUvarint([]byte{version}, uint64(s.next)), uint64(s.reservedBelow()))
	b = appendList(b, &s.live)
	b = binary.AppendUvarint(b, uint64(len(priorities)))
	for _, p := range priorities {
		if version == stateVersion {
			b = lists[p].appendTo(append(b, byte(p)))
		} else {
			b = lists[p].appendTo(binary.AppendUvarint(b, uint64(p)))
		}
	}
	estimated, guessedBelow := s.liveEstimates()
	exact, ok := s.exactSpans()
	if !ok {
		estimated = append(estimated, s.averagedSpans()...)
	}
	b = appendSpans(b, append(estimated, exact...))
	for _, f := range []field{expiresField, notBeforeField} {
		var w listWriter
		s.eachNonzero(f, func(from, to core.Offset, at int64) {
			for o := from; o <= to; o++ {
				w.addValue(o, min(at, nonNegativeMax)) // a record can have a deadline of 1<<62
			}
		})
		b = w.appendTo(b)
	}
	var marks []core.Offset
	if len(exact) > 0 {
		marks = []core.Offset{exact[0].from, guessedBelow}
	} else if guessedBelow > 0 {
		marks = []core.Offset{s.next, guessedBelow}
	}
	var returns listWriter
	for _, o := range marks {
		returns.addValue(o, 0)
	}
	for o, count := range s.returns.all() {
		returns.addValue(o, int64(count))
	}
	b = s.appendGiven(returns.appendTo(b), appendList)
	if version == stateVersionProgress {
		return s.appendTrailer(b)
	}
	tracked := appendTracked(nil, s.trackedList())
	b = s.appendTrailer(b)
	return append(b[:len(b)-len(tracked)-1], tracked...) // without the length of the empty progress
}

// exactSpans returns spans of messages with the same size and stamp, or false if there are too many. It omits estimates.
func (s *state) exactSpans() (list []sizedSpan, ok bool) {
	lastSize := int64(-1)
	for i := s.table.search(s.estimates.end()); i < len(s.table.blocks); i++ {
		s.table.eachValue(&s.table.blocks[i], sizeField, &s.live, func(from, to core.Offset, size int64) {
			for from = max(from, s.estimates.end()); from <= to; {
				arrival, _ := s.spans.find(from)
				if size != lastSize || list[len(list)-1].stamp != arrival.stamp || from-list[len(list)-1].from > math.MaxInt32>>2 {
					list, lastSize = append(list, sizedSpan{span: span{from: from, stamp: arrival.stamp}}), size
				}
				n := &list[len(list)-1]
				n.to = min(to, arrival.to)
				n.sum, from = size*n.count(), n.to+1
			}
		})
		if len(list) > exactSpansMax {
			return nil, false
		}
	}
	return list, true
}

// averagedSpans returns spans in which each message has the average size of the live ones. It omits estimates.
func (s *state) averagedSpans() (list []sizedSpan) {
	for _, n := range s.spans.list {
		from, ok := s.live.next(max(n.from, s.estimates.end()))
		if !ok || from > n.to {
			continue
		}
		n.from = from
		sum, live := s.table.bytesIn(&s.live, from, n.to), s.live.count(from, n.to)
		list = append(list, sizedSpan{n, sum + sum/live*(n.count()-live)})
	}
	return list
}

// checkpoint returns a checkpoint in the current format, or in that of versions 1 to 3.
func (q *Queue) checkpoint(legacy bool) []byte {
	if legacy {
		return q.encodeLists()
	}
	return q.Snapshot().Encode()
}

// eachValue calls fn for ranges of a set's messages in a block that have the same value in a field.
func (t *table) eachValue(b *block, f field, set *ranges, fn func(from, to core.Offset, value int64)) {
	set.each(b.base, b.last(), func(from, to core.Offset) bool {
		for i := t.rowOf(b, from); from <= to; i++ {
			end := min(t.rowEnd(b, i), to)
			fn(from, end, t.cell(b, f, i))
			from = end + 1
		}
		return true
	})
}
