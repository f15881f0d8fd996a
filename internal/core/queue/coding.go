package queue

import (
	"encoding/binary"
	"math"
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// input reads what this package wrote.
type input struct{ wire.Reader }

func newInput(b []byte) *input { return &input{wire.NewReader(b)} }

// fail rejects a value that could be read but is invalid.
func (in *input) fail() { in.Fail("invalid value") }

// more reports whether a section that is read to its end has more data.
func (in *input) more() bool { return in.Len() > 0 }

const nonNegativeMax = math.MaxInt64 >> 1

// nonNegative reads an unsigned varint of at most 62 bits.
func (in *input) nonNegative() int64 {
	v := in.Uint()
	if v > nonNegativeMax {
		in.fail()
		return 0
	}
	return int64(v)
}

func (in *input) int32() int32 {
	v := in.nonNegative()
	if v > math.MaxInt32 {
		in.fail()
		return 0
	}
	return int32(v)
}

// offsets reads a range that was written after one that ended at last.
func (in *input) offsets(last *core.Offset) core.OffsetRange {
	from := *last + core.Offset(in.Int())
	to := from + core.Offset(in.nonNegative())
	if from < 0 || to < from || to > offsetMax>>1 {
		in.fail()
		return core.OffsetRange{}
	}
	*last = to
	return core.OffsetRange{From: from, To: to}
}

// appendRange writes a range: where it begins, less last, and how many follow the
// first. It gives the next one's last.
func appendRange(b []byte, last core.Offset, r core.OffsetRange) ([]byte, core.Offset) {
	b = binary.AppendVarint(b, int64(r.From-last))
	return binary.AppendUvarint(b, uint64(r.To-r.From)), r.To
}

func appendRanges(b []byte, rs []core.OffsetRange) []byte {
	last := core.Offset(0)
	for _, r := range rs {
		b, last = appendRange(b, last, r)
	}
	return b
}

// appendRanges reads the rest of the input as ranges, and appends them to list.
func (in *input) appendRanges(list []core.OffsetRange) []core.OffsetRange {
	for last := core.Offset(0); in.more(); {
		list = append(list, in.offsets(&last))
	}
	return list
}

// appendTracked writes each message's offset as the difference from the previous one.
func appendTracked(b []byte, all []core.TrackedMessage) []byte {
	last := core.Offset(0)
	for _, t := range all {
		b = binary.AppendVarint(b, int64(t.Offset-last))
		b = binary.AppendUvarint(b, uint64(t.Order))
		b = binary.AppendUvarint(b, uint64(t.Requeued))
		b = binary.AppendUvarint(b, uint64(max(t.NotBefore, 0))) // Suspend does not wait for scheduleRetries
		b = binary.AppendUvarint(b, uint64(len(t.Annotations)))
		b, last = append(b, t.Annotations...), t.Offset
	}
	return b
}

// tracked reads one message that appendTracked wrote. The result does not alias the input.
func (in *input) tracked(last *core.Offset) core.TrackedMessage {
	*last += core.Offset(in.Int())
	t := core.TrackedMessage{Offset: *last, Order: in.nonNegative(), Requeued: in.int32(),
		NotBefore: core.Stamp(in.nonNegative())}
	if n := in.Uint(); n > 0 {
		t.Annotations = slices.Clone(in.Take(n))
	}
	return t
}
