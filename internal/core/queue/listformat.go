package queue

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"trine/internal/core"
)

// Checkpoints of versions 1 to 3 list the messages with each attribute:
//
//	byte version | uvarint next | uvarint ceiling
//	list live | uvarint n { byte priority | list live } ...
//	uvarint n { varint from | uvarint more | uvarint bytes | varint stamp } ...
//	uvarint n { varint offset | uvarint stamp } ...   expires
//	uvarint n { varint offset | uvarint stamp } ...   not before
//	uvarint n { varint offset | uvarint count } ...   returns
//	uvarint n { list given up } ...                   by reason, from 1
//	the trailer
//
// From version 2 on, a priority is a uvarint. A list is uvarint n and n times {varint from | uvarint more}, each less the
// end of the one before.
//
// Earlier releases average the sizes in a span. So the returns may begin with two marks: offsets with the count 0, which
// those releases drop. From the first one on, sizes are exact. The second one is estimates.guessedBelow.

// exactSpansMax limits the spans with exact sizes, because an earlier release keeps all of them in memory at first.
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
func (s *state) encodeLists() []byte {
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
	b := appendList(s.appendHeader(nil, version), &s.live)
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
	return s.appendTrailer(s.appendGiven(s.appendReturns(b, marks), appendList), version)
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

// listReader reads a list of ascending ranges with their values, one at a time.
type listReader struct {
	core.OffsetRange // From is offsetMax after the last one
	value            int64

	in     input
	left   int
	single bool // each element is an offset with a value, instead of a range
}

// list checks and skips a list, and returns a reader at its first element.
func (in *input) list(single bool, value int64) listReader {
	n := in.Count(2)
	first := listReader{value: value, in: *in, left: n, single: single}
	first.advance()
	r := first
	for end := core.Offset(-1); r.From != offsetMax; r.advance() {
		if r.From <= end {
			r.in.fail()
		}
		end = r.To
	}
	*in = r.in
	return first
}

func (r *listReader) advance() {
	switch {
	case r.left == 0 || r.in.Failed():
		r.From, r.To = offsetMax, offsetMax
		return
	case r.single:
		r.To += core.Offset(r.in.Int())
		r.From, r.value = r.To, r.in.nonNegative()
	default:
		r.OffsetRange = r.in.offsets(&r.To)
	}
	r.left--
}

// at returns the value of an offset, or 0, and the last offset that has the same. The offsets must ascend.
func (r *listReader) at(o core.Offset) (value int64, through core.Offset) {
	for r.To < o {
		r.advance()
	}
	if r.From > o {
		return 0, r.From - 1
	}
	return r.value, r.To
}

func (in *input) set(s *ranges) {
	for r := in.list(false, 0); r.From != offsetMax && !in.Failed(); r.advance() {
		s.add(r.From, r.To)
	}
}

// priorityReader merges the lists of all priorities.
type priorityReader struct {
	lists []listReader
	order due // the time is the end of a list's current range, and the offset is its index
}

func (in *input) priorities(version byte) (r priorityReader) {
	for i := range in.Count(2) {
		var p uint64
		if version == stateVersion {
			p = uint64(in.Byte())
		} else {
			p = in.Uint()
		}
		if p == 0 || p > uint64(priorityMax) {
			in.fail()
			break
		}
		r.lists = append(r.lists, in.list(false, int64(p)))
		r.order.push(timed{core.Stamp(r.lists[i].To), core.Offset(i)})
	}
	return r
}

// at is like listReader.at.
func (r *priorityReader) at(o core.Offset) (value int64, through core.Offset) {
	for len(r.lists) > 0 {
		first := &r.order.list[0]
		list := &r.lists[first.offset]
		if list.To >= o {
			return list.at(o)
		}
		list.advance()
		first.at = core.Stamp(list.To)
		r.order.down(0)
	}
	return 0, offsetMax
}

// lists reads a checkpoint of versions 1 to 3, between its header and its trailer.
func (in *input) lists(s *state, version byte) {
	in.set(&s.live)
	priorities := in.priorities(version)
	sized := in.spans()
	expirations, delays := in.list(true, 0), in.list(true, 0)
	exactFrom, guessedBelow := offsetMax, core.Offset(0)
	if marks := in.returns(s); len(marks) == 2 {
		exactFrom, guessedBelow = marks[0], marks[1]
	}
	in.given(s, in.set)
	estimated, covered := 0, int64(0)
	for _, n := range sized {
		s.spans.append(n.span)
		covered += s.live.count(n.from, n.to)
		if n.from < exactFrom {
			estimated++
		}
	}
	if in.Failed() || covered != s.live.n || covered > min(int64(s.next), messagesMax) {
		in.fail()
		return
	}
	if estimated > 0 {
		s.estimates = &estimates{slices.Clone(sized[:estimated]), guessedBelow}
	}
	for _, n := range sized {
		size := uint32(0)
		if n.from >= exactFrom {
			size = uint32(n.sum / n.count())
		}
		s.live.each(n.from, n.to, func(from, to core.Offset) bool {
			for from <= to {
				p, priorityEnd := priorities.at(from)
				expires, expiresEnd := expirations.at(from)
				notBefore, delayEnd := delays.at(from)
				end := min(to, priorityEnd, expiresEnd, delayEnd)
				s.table.append(&s.live, from, end,
					row{expires: core.Stamp(expires), notBefore: core.Stamp(notBefore), size: size, priority: priority(p)})
				if notBefore != 0 && s.reason(from) == 0 {
					s.addDelayed(from, end)
				}
				from = end + 1
			}
			return true
		})
	}
	s.table.rest(&s.live)
}
