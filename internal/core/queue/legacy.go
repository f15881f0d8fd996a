package queue

import (
	"slices"

	"trine/internal/core"
)

// Checkpoints of versions 1 to 3 are only read. They list the messages with each attribute:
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
// The sizes in a span can be averages. The returns may therefore begin with two marks, which are offsets with the
// count 0. From the first one on, sizes are exact. The second one is estimates.guessedBelow.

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
