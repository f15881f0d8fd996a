package queue

import (
	"encoding/binary"

	"trine/internal/core"
)

// A checkpoint of version 4 has the sets and blocks as they are in memory:
//
//	byte version | uvarint next | uvarint ceiling
//	set reserved                                      only in version 5, which is otherwise the same
//	set live | set delayed | uvarint n { set given up } ...
//	spans of arrival, with 0 bytes | spans with estimated sizes | uvarint guessed below
//	{ uvarint live bytes | packed rows } ...          for each block with a live message
//	uvarint n { varint offset | uvarint count } ...   returns
//	the trailer
//
// A set is uvarint n and n times {uvarint words skipped | uvarint full words}. After 0 full words come the 8 bytes of one
// word. FORMAT.md describes the packed rows.

// encodeBlocks returns a checkpoint of version 4, or 5 if messages are reserved. All blocks must be packed.
func (s *state) encodeBlocks() []byte {
	b := make([]byte, 0, 64+s.table.packedBytes+12*(s.live.segments()+segmentsOf(s.given)+len(s.spans.list)))
	b = binary.AppendUvarint(binary.AppendUvarint(append(b, stateVersionBlocks), uint64(s.next)), uint64(s.ceiling))
	if !s.reserved.empty() {
		b[0] = stateVersionReserved
		b = appendWords(b, &s.reserved)
	}
	var delayed ranges
	if s.delayed != nil {
		delayed = s.delayed.ranges
	}
	b = s.appendGiven(appendWords(appendWords(b, &s.live), &delayed), appendWords)
	arrivals := make([]sizedSpan, len(s.spans.list))
	for i, n := range s.spans.list {
		arrivals[i].span = n
	}
	estimated, guessedBelow := s.liveEstimates()
	b = binary.AppendUvarint(appendSpans(appendSpans(b, arrivals), estimated), uint64(guessedBelow))
	for _, k := range s.table.blocks {
		b = k.packed.encode(binary.AppendUvarint(b, uint64(k.bytes)))
	}
	return s.appendTrailer(s.appendReturns(b))
}

func appendWords(b []byte, s *ranges) []byte {
	n, next := 0, int64(0)
	for _, c := range s.chunks {
		n += len(c.list)
	}
	b = binary.AppendUvarint(b, uint64(n))
	for _, c := range s.chunks {
		for _, g := range c.list {
			b, next = binary.AppendUvarint(b, uint64(g.first-next)), g.last+1
			if g.bits == fullWord {
				b = binary.AppendUvarint(b, uint64(next-g.first))
			} else {
				b = binary.BigEndian.AppendUint64(append(b, 0), g.bits)
			}
		}
	}
	return b
}

func (in *input) words(s *ranges) {
	next := int64(0)
	for range in.Count(2) {
		skipped, n, word := in.nonNegative(), in.nonNegative(), fullWord
		if n == 0 {
			n, word = 1, in.BigEndian(8)
		}
		if skipped+n > wordOf(offsetMax>>1)-next {
			in.fail()
			return
		}
		next += skipped + n
		s.replace(segment{next - n, next - 1, word})
	}
}

// blocks reads a checkpoint of version 4, between its header and its trailer.
func (in *input) blocks(s *state) {
	var delayed ranges
	in.words(&s.live)
	in.words(&delayed)
	in.given(s, in.words)
	covered := int64(0)
	for _, n := range in.spans() {
		s.spans.list = append(s.spans.list, n.span)
		covered += s.live.count(n.from, n.to)
	}
	estimated, guessedBelow := in.spans(), core.Offset(in.nonNegative())
	if len(estimated) > 0 {
		s.estimates = &estimates{estimated, guessedBelow}
	}
	if covered != s.live.n {
		in.fail()
	}
	for o, ok := s.live.next(0); ok && !in.Failed(); o, ok = s.live.next(blockBase(o) + blockSize) {
		b := block{base: blockBase(o), bytes: in.nonNegative()}
		b.live = int32(s.live.count(o, b.last()))
		s.table.setPacked(&b, in.packed())
		s.table.blocks = append(s.table.blocks, b)
	}
	in.returns(s)
	in.requireLive(s, &delayed)
	if !delayed.empty() && !in.Failed() {
		s.delayed = &sizedSet{delayed, s.measure(delayed)}
	}
}
