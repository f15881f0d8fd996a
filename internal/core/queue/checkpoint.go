package queue

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"trine/internal/core"
)

// The first byte of a checkpoint. legacy.go describes versions 1 to 3, and blockformat.go versions 4 and 5.
const (
	stateVersion         = 1
	stateVersionTracked  = 2
	stateVersionProgress = 3
	stateVersionBlocks   = 4
	stateVersionReserved = 5
)

// messagesMax is the number of messages above which a range is considered corrupt, instead of allocating its blocks.
const messagesMax = 1 << 36

// Fingerprint returns a hash of the facts. Unlike a checkpoint, it does not depend on their layout in memory: it is equal
// on replicas that have applied the same entries, unless one has only estimates for some sizes. It visits each message.
func (q *Queue) Fingerprint() []byte {
	s := &q.state
	b := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(s.next)), uint64(s.ceiling))
	b = s.appendGiven(appendSet(appendSet(b, &s.reserved), &s.live), appendSet)
	for o, ok := s.live.next(0); ok; o, ok = s.live.next(o + 1) {
		arrival, _ := s.spans.find(o)
		b = binary.AppendVarint(b, int64(arrival.stamp))
		for _, f := range []field{expiresField, notBeforeField, sizeField, priorityField} {
			b = binary.AppendVarint(b, s.table.get(f, o))
		}
	}
	estimated, guessedBelow := s.liveEstimates()
	b = binary.AppendUvarint(appendSpans(b, estimated), uint64(guessedBelow))
	sum := sha256.Sum256(s.appendTrailer(s.appendReturns(b)))
	return sum[:]
}

// appendSet writes a set for Fingerprint.
func appendSet(b []byte, set *ranges) []byte { return fmt.Append(b, set.all()) }

// Decode returns a follower with the facts of a checkpoint. It does not retain b.
func Decode(b []byte, set core.QueueSettings) (*Queue, error) {
	if len(b) == 0 || b[0] < stateVersion || b[0] > stateVersionReserved {
		return nil, fmt.Errorf("read queue checkpoint: data is truncated or has an unsupported version (length %d)", len(b))
	}
	q := New(set)
	s, in := &q.state, newInput(b[1:])
	s.next = core.Offset(in.nonNegative())
	s.ceiling = core.Offset(in.nonNegative())
	if b[0] == stateVersionReserved {
		in.words(&s.reserved)
	}
	if b[0] >= stateVersionBlocks {
		in.blocks(s)
	} else {
		in.lists(s, b[0])
	}
	in.trailer(s, b[0])
	if _, beyond := s.live.next(s.next); beyond || in.Failed() || in.more() {
		return nil, fmt.Errorf("read queue checkpoint: malformed data (%d bytes)", len(b))
	}
	s.bytes, s.givenBytes = s.measure(s.live), s.measure(s.given...)
	return q, nil
}

// appendTrailer writes the end of a checkpoint:
//
//	uvarint n { varint session | uvarint seq } ...    and notes: see notes.go
//	uvarint n { uvarint gone } ...                    by fate, from 1
//	uvarint length | the result of appendProgress     from version 3 on
//	the result of appendTracked                       from version 2 on
func (s *state) appendTrailer(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(s.sessions)))
	for _, k := range slices.Sorted(maps.Keys(s.sessions)) {
		b = binary.AppendVarint(b, int64(k))
		b = binary.AppendUvarint(b, uint64(s.sessions[k]))
	}
	b = binary.AppendUvarint(b, uint64(fates-1))
	for i := 1; i < int(fates); i++ {
		b = binary.AppendUvarint(b, uint64(s.gone[i]))
	}
	progress := appendProgress(nil, s.progress.list())
	b = append(binary.AppendUvarint(b, uint64(len(progress))), progress...)
	return appendTracked(b, s.trackedList())
}

func (in *input) trailer(s *state, version byte) {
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
	if version >= stateVersionProgress {
		progress := newInput(in.Take(in.Uint()))
		for _, r := range progress.progress() {
			s.applyProgress(r)
		}
		if progress.Failed() {
			in.fail()
		}
	}
	for last := core.Offset(0); version >= stateVersionTracked && in.more(); {
		s.applyTracked(in.tracked(&last))
	}
}

func (s *state) appendGiven(b []byte, write func([]byte, *ranges) []byte) []byte {
	given := s.given
	if given == nil {
		given = make([]ranges, reasons)
	}
	if given[core.ForwardSetAside].empty() { // unknown before core.SafeDefaultsVersion
		given = given[:core.ForwardSetAside]
	}
	b = binary.AppendUvarint(b, uint64(len(given)-1))
	for i := 1; i < len(given); i++ {
		b = write(b, &given[i])
	}
	return b
}

func (in *input) given(s *state, readSet func(*ranges)) {
	for i := range in.Count(1) {
		if i+1 >= int(reasons) {
			in.fail()
			return
		}
		var set ranges
		readSet(&set)
		in.requireLive(s, &set)
		if !set.empty() {
			*s.gives(core.ForwardReason(i + 1)) = set
		}
	}
}

// requireLive fails the input unless a set contains only live messages.
func (in *input) requireLive(s *state, set *ranges) {
	if set.empty() {
		return
	}
	rest := s.live.clone()
	rest.removeAll(set)
	if rest.n+set.n != s.live.n {
		in.fail()
	}
}

func (s *state) appendReturns(b []byte) []byte {
	var list []byte
	n, last := uint64(0), core.Offset(0)
	for o, count := range s.returns.all() {
		list = binary.AppendUvarint(binary.AppendVarint(list, int64(o-last)), uint64(count))
		n, last = n+1, o
	}
	return append(binary.AppendUvarint(b, n), list...)
}

func (in *input) returns(s *state) (marks []core.Offset) {
	o := core.Offset(0)
	for range in.Count(2) {
		o += core.Offset(in.Int())
		count := in.int32()
		switch {
		case o < 0 || o > offsetMax>>1:
			in.fail()
		case count == 0:
			marks = append(marks, o)
		default:
			put(&s.returns, o, count)
		}
	}
	return marks
}

// liveEstimates returns the estimates that are still needed.
func (s *state) liveEstimates() (list []sizedSpan, guessedBelow core.Offset) {
	if s.estimates == nil {
		return nil, 0
	}
	for _, n := range s.estimates.list {
		if o, ok := s.live.next(n.from); ok && o <= n.to {
			list, guessedBelow = append(list, n), s.estimates.guessedBelow
		}
	}
	return list, guessedBelow
}

func appendSpans(b []byte, list []sizedSpan) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	last, stamp := core.Offset(0), core.Stamp(0)
	for _, n := range list {
		b, last = appendRange(b, last, core.OffsetRange{From: n.from, To: n.to})
		b = binary.AppendUvarint(b, uint64(n.sum))
		b = binary.AppendVarint(b, int64(n.stamp-stamp))
		stamp = n.stamp
	}
	return b
}

func (in *input) spans() (list []sizedSpan) {
	last, end, stamp := core.Offset(0), core.Offset(-1), core.Stamp(0)
	for range in.Count(4) {
		r, sum := in.offsets(&last), in.nonNegative()
		stamp += core.Stamp(in.Int())
		if in.Failed() || r.From <= end {
			in.fail()
			return nil
		}
		list, end = append(list, sizedSpan{span{r.From, r.To, stamp}, sum}), r.To
	}
	return list
}
