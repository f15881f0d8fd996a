package queue

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"trine/internal/core"
)

// The first byte of an encoded Queue. A later version is written only for facts that the earlier ones cannot express.
const (
	stateVersion         = 1
	stateVersionTracked  = 2 // from core.QueueTrackingVersion on
	stateVersionProgress = 3 // from core.ForwardProgressVersion on
)

// Encode gives the facts that the entries so far made: the same bytes on every
// copy that applied the same entries.
//
//	byte version | uvarint next | uvarint ceiling
//	list live | uvarint n { byte priority | list live } ...
//	uvarint n { varint from | uvarint more | uvarint bytes | varint stamp } ...
//	uvarint n { varint offset | uvarint stamp } ...   expires
//	uvarint n { varint offset | uvarint stamp } ...   not before
//	uvarint n { varint offset | uvarint count } ...   returns
//	uvarint n { list given up } ...                   by reason, from 1
//	uvarint n { varint session | uvarint seq } ...    and notes: see notes.go
//	uvarint n { uvarint gone } ...                    by fate, from 1
//
// In version 2, a priority is a uvarint, and these follow up to the end:
//
//	{ varint offset | uvarint order | uvarint requeued | uvarint not before | uvarint n | annotations } ...
//
// In version 3, they are preceded by a uvarint length and the result of appendProgress.
//
// A list is uvarint n and n times {varint from | uvarint more}, each less the end of
// the one before.
func (q *Queue) Encode() []byte {
	s := &q.state
	b := []byte{stateVersion}
	if len(s.tracked) > 0 || slices.ContainsFunc(s.raised, func(r raised) bool { return r.priority >= explicit && !r.live.empty() }) {
		b[0] = stateVersionTracked
	}
	if len(s.progress) > 0 {
		b[0] = stateVersionProgress
	}
	b = binary.AppendUvarint(b, uint64(s.next))
	b = binary.AppendUvarint(b, uint64(s.ceiling))
	b = appendSet(b, &s.live)
	n := 0
	for i := range s.raised {
		if !s.raised[i].live.empty() {
			n++
		}
	}
	b = binary.AppendUvarint(b, uint64(n))
	for i := range s.raised {
		switch r := &s.raised[i]; {
		case r.live.empty():
		case b[0] == stateVersion:
			b = appendSet(append(b, byte(r.priority)), &r.live)
		default:
			b = appendSet(binary.AppendUvarint(b, uint64(r.priority)), &r.live)
		}
	}
	b = s.spans.encode(b)
	b = appendMap(b, s.expires)
	b = appendMap(b, s.notBefore)
	b = appendMap(b, s.returns)
	b = binary.AppendUvarint(b, uint64(reasons-1))
	for i := 1; i < int(reasons); i++ {
		if s.given == nil {
			b = appendSet(b, &ranges{})
			continue
		}
		b = appendSet(b, &s.given[i])
	}
	b = binary.AppendUvarint(b, uint64(len(s.sessions)))
	for _, k := range slices.Sorted(maps.Keys(s.sessions)) {
		b = binary.AppendVarint(b, int64(k))
		b = binary.AppendUvarint(b, uint64(s.sessions[k]))
	}
	b = binary.AppendUvarint(b, uint64(fates-1))
	for i := 1; i < int(fates); i++ {
		b = binary.AppendUvarint(b, uint64(s.gone[i]))
	}
	if b[0] == stateVersionProgress {
		progress := appendProgress(nil, s.progress.list())
		b = append(binary.AppendUvarint(b, uint64(len(progress))), progress...)
	}
	return appendTracked(b, s.trackedList())
}

func appendSet(b []byte, s *ranges) []byte {
	n := 0
	for _, c := range s.chunks {
		n += len(c)
	}
	b = binary.AppendUvarint(b, uint64(n))
	last := core.Offset(0)
	for _, c := range s.chunks {
		for _, r := range c {
			b, last = appendRange(b, last, r)
		}
	}
	return b
}

func appendMap[V int32 | core.Stamp](b []byte, m *offsetMap[V]) []byte {
	b = binary.AppendUvarint(slices.Grow(b, 8*m.len()), uint64(m.len()))
	last := core.Offset(0)
	for o, v := range m.all() {
		b = binary.AppendVarint(b, int64(o-last))
		b = binary.AppendUvarint(b, uint64(v))
		last = o
	}
	return b
}

func (s *spans) encode(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(s.list)))
	last, stamp := core.Offset(0), core.Stamp(0)
	for _, n := range s.list {
		b, last = appendRange(b, last, core.OffsetRange{From: n.from, To: n.to})
		b = binary.AppendUvarint(b, uint64(n.sum))
		b = binary.AppendVarint(b, int64(n.stamp-stamp))
		stamp = n.stamp
	}
	return b
}

// Decode gives the machine that Encode described. It follows.
func Decode(b []byte, set core.QueueSettings) (*Queue, error) {
	if len(b) == 0 || b[0] < stateVersion || b[0] > stateVersionProgress {
		return nil, fmt.Errorf("read queue checkpoint: data is truncated or has an unsupported version (length %d)", len(b))
	}
	q := New(set)
	s := &q.state
	in := newInput(b[1:])
	s.next = core.Offset(in.nonNegative())
	s.ceiling = core.Offset(in.nonNegative())
	in.set(&s.live)
	for range in.Count(2) {
		in.set(s.withPriority(in.priority(b[0])))
	}
	in.spans(&s.spans)
	readMap(in, &s.expires)
	readMap(in, &s.notBefore)
	readMap(in, &s.returns)
	for i := range in.Count(1) {
		if i+1 >= int(reasons) {
			in.fail()
			break
		}
		var set ranges
		if in.set(&set); !set.empty() {
			*s.gives(core.ForwardReason(i + 1)) = set
		}
	}
	for range in.Count(2) {
		if s.sessions == nil {
			s.sessions = make(map[core.Session]int64)
		}
		k := core.Session(in.Int())
		s.sessions[k] = in.nonNegative()
	}
	for i := range in.Count(1) {
		if i+1 >= int(fates) {
			in.fail()
			break
		}
		s.gone[i+1] = in.nonNegative()
	}
	if b[0] >= stateVersionProgress {
		progress := newInput(in.Take(in.Uint()))
		for _, r := range progress.progress() {
			s.applyProgress(r)
		}
		if progress.Failed() {
			in.fail()
		}
	}
	for last := core.Offset(0); b[0] >= stateVersionTracked && in.more(); {
		s.applyTracked(in.tracked(&last))
	}
	if in.Failed() || in.more() {
		return nil, fmt.Errorf("read queue checkpoint: malformed data (%d bytes)", len(b))
	}
	s.sumBytes()
	return q, nil
}

// priority reads a priority other than 0.
func (in *input) priority(version byte) priority {
	var p uint64
	if version == stateVersion {
		p = uint64(in.Byte())
	} else {
		p = in.Uint()
	}
	if p == 0 || p >= 2*uint64(explicit) {
		in.fail()
	}
	return priority(p)
}

func (in *input) set(s *ranges) {
	last := core.Offset(0)
	end := core.Offset(-1)
	for range in.Count(2) {
		r := in.offsets(&last)
		if in.Failed() || r.From <= end {
			in.fail()
			return
		}
		s.add(r.From, r.To)
		end = r.To
	}
}

func (in *input) spans(s *spans) {
	last, end, stamp := core.Offset(0), core.Offset(-1), core.Stamp(0)
	for range in.Count(4) {
		r := in.offsets(&last)
		n := span{from: r.From, to: r.To, sum: in.nonNegative()}
		stamp += core.Stamp(in.Int())
		n.stamp = stamp
		if in.Failed() || r.From <= end {
			in.fail()
			return
		}
		end = r.To
		s.list = append(s.list, n)
	}
}

func readMap[V int32 | core.Stamp](in *input, m **offsetMap[V]) {
	last := core.Offset(0)
	for range in.Count(2) {
		last += core.Offset(in.Int())
		put(m, last, V(in.nonNegative()))
	}
}
