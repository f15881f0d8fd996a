package queue

import (
	"encoding/binary"
	"fmt"
	"slices"

	"trine/internal/core"
)

// factsVersion is the first byte of every entry of a queue.
const factsVersion = 1

// The sections of an entry, which are applied in this order. Those from tagSkip on
// may be passed over by who does not know them.
const (
	tagCeiling  = 1 // nothing from this offset on has been lent
	tagReturned = 2 // {from, to, count}
	tagDelayed  = 3 // {from, to, stamp}: not lent before
	tagGiven    = 4 // {from, to, why}: given up, to be forwarded
	tagSettled  = 5 // of one fate: gone
	tagSessions = 6 // {session, seq}: taken up to here
	tagOver     = 7 // sessions that send nothing more
	tagExtended = 8 // {from, to, bytes, stamp}: messages of another stream, taken in first
	tagTracked  = 9 // {offset, order, requeued, not before, annotations}: applied after tagReturned

	tagProgress = 10 // see appendProgress: applied after tagGiven
	tagRevoked  = 11 // no longer reserved; applied before tagReserved
	tagReserved = 12 // may be delivered
	tagRequeued = 13 // no longer set aside; applied before tagReturned
	tagSkip     = 128
)

// Fate says how a message left its queue. The values are on disk.
type Fate uint8

// The fates.
const (
	Accepted Fate = 1 + iota
	Rejected
	Expired
	OverLength
	DeliveryLimit
	Forwarded   // given up and routed elsewhere
	Unforwarded // given up, and nobody took it
	Purged
	Missing // its bytes were no longer there
	fates
)

type returned struct {
	core.OffsetRange
	count int32
}

type delayed struct {
	core.OffsetRange
	until core.Stamp
}

type given struct {
	core.OffsetRange
	why core.ForwardReason
}

type extended struct {
	core.OffsetRange
	bytes int64
	stamp core.Stamp
}

type contribution struct {
	session core.Session
	seq     int64
}

// facts is the content of one entry.
type facts struct {
	extended []extended
	ceiling  core.Offset // 0: as it was
	revoked  []core.OffsetRange
	reserved []core.OffsetRange
	requeued []core.OffsetRange
	returned []returned
	tracked  []core.TrackedMessage // without annotations, a message keeps those that it has
	delayed  []delayed
	given    []given
	progress []progressRun
	settled  [fates][]core.OffsetRange
	sessions []contribution
	over     []core.Session
}

func (f *facts) reset() {
	f.extended, f.ceiling = f.extended[:0], 0
	f.revoked, f.reserved, f.requeued = f.revoked[:0], f.reserved[:0], f.requeued[:0]
	f.returned, f.delayed, f.given = f.returned[:0], f.delayed[:0], f.given[:0]
	for i := range f.settled {
		f.settled[i] = f.settled[i][:0]
	}
	f.tracked, f.progress = core.Emptied(f.tracked), core.Emptied(f.progress)
	f.sessions, f.over = f.sessions[:0], f.over[:0]
}

func (f *facts) empty() bool {
	if f == nil {
		return true
	}
	for _, s := range f.settled {
		if len(s) > 0 {
			return false
		}
	}
	return f.ceiling == 0 && len(f.extended) == 0 && len(f.returned) == 0 && len(f.delayed) == 0 && len(f.given) == 0 &&
		len(f.tracked) == 0 && len(f.progress) == 0 && len(f.sessions) == 0 && len(f.over) == 0 && len(f.revoked) == 0 &&
		len(f.reserved) == 0 && len(f.requeued) == 0
}

// onlyAcks reports whether f contains acknowledged messages, and nothing else but the sequence numbers of sessions.
func (f *facts) onlyAcks() bool {
	rest := *f
	rest.settled[Accepted], rest.sessions = nil, nil
	return len(f.settled[Accepted]) > 0 && rest.empty()
}

// rangesMax bounds the ranges of one entry: about 100 KiB.
const rangesMax = 16384

// count gives how many ranges the entry has.
func (f *facts) count() int {
	n := len(f.extended) + len(f.requeued) + len(f.returned) + len(f.delayed) + len(f.given)
	for _, s := range f.settled {
		n += len(s)
	}
	for i := range f.tracked {
		n += weight(&f.tracked[i])
	}
	for i := range f.progress {
		n += f.progress[i].weight()
	}
	return n
}

// weight returns the number of ranges that take as much room in an entry as t.
func weight(t *core.TrackedMessage) int { return 2 + len(t.Annotations)/8 }

// cut takes the first n ranges out, in the order in which they are applied. What
// sessions contributed stays with the last: it holds only with all that it settled.
func (f *facts) cut(n int) *facts {
	out := &facts{ceiling: f.ceiling, revoked: f.revoked, reserved: f.reserved}
	f.ceiling, f.revoked, f.reserved = 0, nil, nil
	out.extended = cutFirst(&f.extended, &n)
	out.requeued = cutFirst(&f.requeued, &n)
	out.returned = cutFirst(&f.returned, &n)
	for n > 0 && len(f.tracked) > 0 {
		n = max(n-weight(&f.tracked[0]), 0)
		out.tracked, f.tracked = append(out.tracked, f.tracked[0]), f.tracked[1:]
	}
	out.delayed = cutFirst(&f.delayed, &n)
	out.given = cutFirst(&f.given, &n)
	for n > 0 && len(f.progress) > 0 {
		n = max(n-f.progress[0].weight(), 0)
		out.progress, f.progress = append(out.progress, f.progress[0]), f.progress[1:]
	}
	for i := range f.settled {
		out.settled[i] = cutFirst(&f.settled[i], &n)
	}
	return out
}

// cutFirst takes the first *n elements out of s, and counts them off.
func cutFirst[T any](s *[]T, n *int) []T {
	k := min(*n, len(*s))
	out := slices.Clone((*s)[:k])
	*s = (*s)[k:]
	*n -= k
	return out
}

func (f *facts) settle(fate Fate, from, to core.Offset) {
	s := f.settled[fate]
	if n := len(s); n > 0 && s[n-1].To+1 == from {
		s[n-1].To = to
		return
	}
	f.settled[fate] = append(s, core.OffsetRange{From: from, To: to})
}

func (f *facts) give(why core.ForwardReason, from, to core.Offset) {
	if n := len(f.given); n > 0 && f.given[n-1].To+1 == from && f.given[n-1].why == why {
		f.given[n-1].To = to
		return
	}
	f.given = append(f.given, given{core.OffsetRange{From: from, To: to}, why})
}

func (f *facts) giveBack(from, to core.Offset, count int32) {
	if n := len(f.returned); n > 0 && f.returned[n-1].To+1 == from && f.returned[n-1].count == count {
		f.returned[n-1].To = to
		return
	}
	f.returned = append(f.returned, returned{core.OffsetRange{From: from, To: to}, count})
}

func (f *facts) contribute(s core.Session, seq int64) {
	if i := slices.Index(f.over, s); i >= 0 {
		f.over = slices.Delete(f.over, i, i+1) // it was held dead, and goes on
	}
	for i := range f.sessions {
		if f.sessions[i].session == s {
			f.sessions[i].seq = max(f.sessions[i].seq, seq)
			return
		}
	}
	f.sessions = append(f.sessions, contribution{s, seq})
}

// then adds what was decided after f.
func (f *facts) then(n *facts) {
	f.extended = append(f.extended, n.extended...)
	f.ceiling = max(f.ceiling, n.ceiling)
	f.revoked, f.reserved = append(f.revoked, n.revoked...), append(f.reserved, n.reserved...)
	f.requeued = append(f.requeued, n.requeued...)
	f.returned = append(f.returned, n.returned...)
	f.tracked = append(f.tracked, n.tracked...)
	f.delayed = append(f.delayed, n.delayed...)
	f.given = append(f.given, n.given...)
	f.progress = append(f.progress, n.progress...)
	for i := range f.settled {
		f.settled[i] = append(f.settled[i], n.settled[i]...)
	}
	for _, c := range n.sessions {
		f.contribute(c.session, c.seq)
	}
	f.over = append(f.over, n.over...)
}

// coalesce sorts ranges and joins neighbours.
func coalesce(s []core.OffsetRange) []core.OffsetRange {
	byFrom := func(a, b core.OffsetRange) int {
		switch {
		case a.From < b.From:
			return -1
		case a.From > b.From:
			return 1
		}
		return 0
	}
	if !slices.IsSortedFunc(s, byFrom) {
		slices.SortFunc(s, byFrom)
	}
	out := s[:0]
	for _, r := range s {
		if n := len(out); n > 0 && out[n-1].To+1 == r.From {
			out[n-1].To = r.To
			continue
		}
		out = append(out, r)
	}
	return out
}

// encode appends the entry's bytes to b. A section is its tag, the length of its
// body and the body; numbers are varints, offsets less than the one before.
func (f *facts) encode(b []byte) []byte {
	b = append(b, factsVersion)
	if len(f.extended) > 0 {
		b = section(b, tagExtended, f.encodeExtended)
	}
	if f.ceiling != 0 {
		b = section(b, tagCeiling, func(b []byte) []byte {
			return binary.AppendUvarint(b, uint64(f.ceiling))
		})
	}
	if len(f.revoked) > 0 {
		b = section(b, tagRevoked, func(b []byte) []byte { return appendRanges(b, f.revoked) })
	}
	if len(f.reserved) > 0 {
		b = section(b, tagReserved, func(b []byte) []byte { return appendRanges(b, f.reserved) })
	}
	if len(f.requeued) > 0 {
		b = section(b, tagRequeued, func(b []byte) []byte { return appendRanges(b, f.requeued) })
	}
	if len(f.returned) > 0 {
		b = section(b, tagReturned, f.encodeReturned)
	}
	if len(f.tracked) > 0 {
		b = section(b, tagTracked, func(b []byte) []byte { return appendTracked(b, f.tracked) })
	}
	if len(f.delayed) > 0 {
		b = section(b, tagDelayed, f.encodeDelayed)
	}
	if len(f.given) > 0 {
		b = section(b, tagGiven, f.encodeGiven)
	}
	if len(f.progress) > 0 {
		b = section(b, tagProgress, func(b []byte) []byte { return appendProgress(b, f.progress) })
	}
	for fate := range f.settled {
		if len(f.settled[fate]) == 0 {
			continue
		}
		f.settled[fate] = coalesce(f.settled[fate])
		b = section(b, tagSettled, func(b []byte) []byte {
			return appendRanges(append(b, byte(fate)), f.settled[fate])
		})
	}
	if len(f.sessions) > 0 {
		b = section(b, tagSessions, f.encodeSessions)
	}
	if len(f.over) > 0 {
		b = section(b, tagOver, func(b []byte) []byte {
			for _, s := range f.over {
				b = binary.AppendVarint(b, int64(s))
			}
			return b
		})
	}
	return b
}

// section writes a section in place: its body is moved by what its length needs.
func section(b []byte, tag byte, body func([]byte) []byte) []byte {
	b = append(b, tag)
	at := len(b)
	b = body(append(b, 0))
	n := len(b) - at - 1
	var length [binary.MaxVarintLen64]byte
	if l := binary.PutUvarint(length[:], uint64(n)); l > 1 {
		b = append(b, length[1:l]...)
		copy(b[at+l:], b[at+1:at+1+n])
		copy(b[at:], length[:l])
		return b
	}
	b[at] = length[0]
	return b
}

func (f *facts) encodeExtended(b []byte) []byte {
	last := core.Offset(0)
	for _, r := range f.extended {
		b, last = appendRange(b, last, r.OffsetRange)
		b = binary.AppendUvarint(b, uint64(r.bytes))
		b = binary.AppendVarint(b, int64(r.stamp))
	}
	return b
}

func (f *facts) encodeReturned(b []byte) []byte {
	last := core.Offset(0)
	for _, r := range f.returned {
		b, last = appendRange(b, last, r.OffsetRange)
		b = binary.AppendUvarint(b, uint64(r.count))
	}
	return b
}

func (f *facts) encodeDelayed(b []byte) []byte {
	last := core.Offset(0)
	for _, r := range f.delayed {
		b, last = appendRange(b, last, r.OffsetRange)
		b = binary.AppendUvarint(b, uint64(r.until))
	}
	return b
}

func (f *facts) encodeGiven(b []byte) []byte {
	last := core.Offset(0)
	for _, r := range f.given {
		b, last = appendRange(b, last, r.OffsetRange)
		b = append(b, byte(r.why))
	}
	return b
}

func (f *facts) encodeSessions(b []byte) []byte {
	for _, s := range f.sessions {
		b = binary.AppendVarint(b, int64(s.session))
		b = binary.AppendUvarint(b, uint64(s.seq))
	}
	return b
}

// parse adds an entry's content to f.
func (f *facts) parse(b []byte) error {
	if len(b) == 0 || b[0] != factsVersion {
		return fmt.Errorf("read queue entry: data is truncated or has an unsupported version (length %d)", len(b))
	}
	in := newInput(b[1:])
	for in.more() {
		tag := in.Byte()
		body := newInput(in.Take(in.Uint()))
		if err := f.section(tag, body); err != nil {
			return err
		}
		if body.Failed() {
			return fmt.Errorf("read queue entry: section %d is malformed", tag)
		}
	}
	if in.Failed() {
		return fmt.Errorf("read queue entry: malformed section list")
	}
	return nil
}

func (f *facts) section(tag byte, in *input) error {
	last := core.Offset(0)
	switch tag {
	case tagExtended:
		for in.more() {
			f.extended = append(f.extended, extended{in.offsets(&last), in.nonNegative(), core.Stamp(in.Int())})
		}
	case tagCeiling:
		f.ceiling = max(f.ceiling, core.Offset(in.nonNegative()))
	case tagRevoked:
		f.revoked = in.appendRanges(f.revoked)
	case tagReserved:
		f.reserved = in.appendRanges(f.reserved)
	case tagRequeued:
		f.requeued = in.appendRanges(f.requeued)
	case tagReturned:
		for in.more() {
			f.returned = append(f.returned, returned{in.offsets(&last), in.int32()})
		}
	case tagTracked:
		for in.more() {
			f.tracked = append(f.tracked, in.tracked(&last))
		}
	case tagDelayed:
		for in.more() {
			f.delayed = append(f.delayed, delayed{in.offsets(&last), core.Stamp(in.nonNegative())})
		}
	case tagGiven:
		for in.more() {
			g := given{in.offsets(&last), core.ForwardReason(in.Byte())}
			if g.why == 0 || g.why >= reasons {
				in.fail()
			}
			f.given = append(f.given, g)
		}
	case tagProgress:
		f.progress = append(f.progress, in.progress()...)
	case tagSettled:
		fate := Fate(in.Byte())
		if fate == 0 || fate >= fates {
			return fmt.Errorf("read queue entry: unknown settlement outcome %d", fate)
		}
		f.settled[fate] = in.appendRanges(f.settled[fate])
	case tagSessions:
		for in.more() {
			f.contribute(core.Session(in.Int()), in.nonNegative())
		}
	case tagOver:
		for in.more() {
			f.over = append(f.over, core.Session(in.Int()))
		}
	default:
		if tag < tagSkip {
			return fmt.Errorf("read queue entry: unknown section %d", tag)
		}
	}
	return nil
}
