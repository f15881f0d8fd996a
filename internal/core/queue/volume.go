package queue

import (
	"maps"
	"math/bits"
	"sort"

	"trine/internal/core"
)

// estimates has the sizes of the oldest messages, if they come from a checkpoint that has only totals for ranges of them.
// Such a message has the size 0 in the table, and an equal share of its span's total here. It is immutable.
type estimates struct {
	list []sizedSpan // ascending, and not empty

	// A span's total is exact if all its messages are live, except below this offset.
	guessedBelow core.Offset
}

// sizedSpan is a span with the total size of its messages.
type sizedSpan struct {
	span
	sum int64
}

// bytes returns the shares of a range of the span's messages. Those of all messages add up to the total.
func (n *sizedSpan) bytes(from, to core.Offset) int64 {
	below := func(o core.Offset) int64 {
		hi, lo := bits.Mul64(uint64(n.sum), uint64(o-n.from))
		share, _ := bits.Div64(hi, lo, uint64(n.count()))
		return int64(share)
	}
	return below(to+1) - below(from)
}

// end returns the offset from which all sizes are exact.
func (e *estimates) end() core.Offset {
	if e == nil {
		return 0
	}
	return e.list[len(e.list)-1].to + 1
}

// each calls fn with the index of each span that overlaps a range, and the share of the overlap.
func (e *estimates) each(from, to core.Offset, fn func(i int, part share)) {
	i := sort.Search(len(e.list), func(i int) bool { return e.list[i].to >= from })
	for ; i < len(e.list) && e.list[i].from <= to; i++ {
		n := &e.list[i]
		low, high := max(from, n.from), min(to, n.to)
		fn(i, share{int64(high - low + 1), n.bytes(low, high)})
	}
}

// share is some messages of a span.
type share struct{ messages, bytes int64 }

// uncertainBytes returns how much of a share may be wrong. Any message outside it could have all the bytes of the span.
func (e *estimates) uncertainBytes(i int, part share) int64 {
	if n := &e.list[i]; part.messages == n.count() && n.from >= e.guessedBelow {
		return 0
	}
	return part.bytes
}

// volume is the total size of a changing set of messages.
type volume struct {
	total     int64      // including estimates
	estimated *estimated // nil if all sizes are exact
}

// estimated is the part of a volume that consists of estimates.
type estimated struct {
	shares    map[int]share // by the index of the span
	uncertain int64
}

// certain returns a size that the messages have at least. Limits must use it instead of the total.
func (v *volume) certain() int64 {
	if v.estimated == nil {
		return v.total
	}
	return v.total - v.estimated.uncertain
}

// add and remove account for a range of live messages.
func (v *volume) add(s *state, from, to core.Offset) {
	v.change(s, from, to, s.table.bytes(from, to), 1)
}
func (v *volume) remove(s *state, from, to core.Offset) {
	v.change(s, from, to, s.table.bytes(from, to), -1)
}

// change adds or removes a range of messages, whose size in the table is given.
func (v *volume) change(s *state, from, to core.Offset, bytes, sign int64) {
	v.total += sign * bytes
	if from < s.estimates.end() {
		s.estimates.each(from, to, func(i int, part share) {
			v.total += sign * part.bytes
			v.changeShare(s.estimates, i, part, sign)
		})
	}
}

func (v *volume) changeShare(e *estimates, i int, part share, sign int64) {
	if v.estimated == nil {
		v.estimated = &estimated{shares: map[int]share{}}
	}
	x := v.estimated
	before := x.shares[i]
	after := share{before.messages + sign*part.messages, before.bytes + sign*part.bytes}
	x.uncertain += e.uncertainBytes(i, after) - e.uncertainBytes(i, before)
	x.shares[i] = after
	if after.messages == 0 {
		delete(x.shares, i)
	}
	if len(x.shares) == 0 {
		v.estimated = nil
	}
}

// removeFrom removes a range from a set whose messages v counts, and returns how many were in the set.
func (v *volume) removeFrom(s *state, set *ranges, from, to core.Offset) int64 {
	if set.empty() {
		return 0
	}
	set.each(from, to, func(from, to core.Offset) bool {
		v.remove(s, from, to)
		return true
	})
	return set.remove(from, to)
}

// subtract removes the volume of a subset.
func (v *volume) subtract(s *state, subset *volume) {
	v.total -= subset.total
	if subset.estimated != nil {
		for i, part := range subset.estimated.shares {
			v.changeShare(s.estimates, i, part, -1)
		}
	}
}

func (v *volume) clone() volume {
	if x := v.estimated; x != nil {
		return volume{v.total, &estimated{maps.Clone(x.shares), x.uncertain}}
	}
	return *v
}

// measure returns the volume of disjoint sets of live messages.
func (s *state) measure(sets ...ranges) (v volume) {
	for i := range sets {
		v.total += s.table.bytesIn(&sets[i], 0, offsetMax)
		sets[i].each(0, s.estimates.end()-1, func(from, to core.Offset) bool {
			v.change(s, from, to, 0, 1)
			return true
		})
	}
	return v
}

// size returns the size of a live message, or its estimate.
func (s *state) size(o core.Offset) int64 {
	size := s.table.get(sizeField, o)
	if o < s.estimates.end() {
		s.estimates.each(o, o, func(_ int, part share) { size += part.bytes })
	}
	return size
}
