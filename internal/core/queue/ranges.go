package queue

import (
	"math/bits"
	"slices"
	"sort"

	"trine/internal/core"
)

const (
	wordShift = 6
	wordSize  = 1 << wordShift // offsets in a word
	fullWord  = ^uint64(0)
	offsetMax = core.Offset(1<<63 - 1)
)

// ranges is a set of offsets. It is a bitmap that omits empty words and joins full ones, so a million consecutive
// offsets take at most three segments, and no set takes more than 3 bits per offset. The zero value is empty.
type ranges struct {
	chunks []chunk[segment] // none is empty
	n      int64
}

// segment is one word that is not empty, or consecutive full words.
type segment struct {
	first, last int64
	bits        uint64
}

func (g segment) count() int64 { return (g.last - g.first + 1) * int64(bits.OnesCount64(g.bits)) }

func wordOf(o core.Offset) int64    { return int64(o >> wordShift) }
func wordStart(w int64) core.Offset { return core.Offset(w << wordShift) }

// bitsFrom and bitsThrough return the bits of an offset's word from it on, and up to it.
func bitsFrom(o core.Offset) uint64    { return fullWord << (o & (wordSize - 1)) }
func bitsThrough(o core.Offset) uint64 { return fullWord >> (^o & (wordSize - 1)) }

// lowest returns the offset of the lowest bit of a mask in word w.
func lowest(w int64, mask uint64) core.Offset {
	return wordStart(w) + core.Offset(bits.TrailingZeros64(mask))
}

func (s *ranges) empty() bool { return s.n == 0 }

// first returns the lowest offset of a set that is not empty.
func (s *ranges) first() core.Offset {
	g := &s.chunks[0].list[0]
	return lowest(g.first, g.bits)
}

// end returns the offset after the highest one, or 0 if the set is empty.
func (s *ranges) end() core.Offset {
	if s.empty() {
		return 0
	}
	list := s.chunks[len(s.chunks)-1].list
	last := list[len(list)-1]
	return wordStart(last.last) + core.Offset(bits.Len64(last.bits))
}

// search returns the first segment that ends at or after word w, and its place. If there is none, it returns nil and
// the end of the last chunk.
func (s *ranges) search(w int64) (g *segment, c, i int) {
	if len(s.chunks) == 0 {
		return nil, 0, 0
	}
	if g = &s.chunks[0].list[0]; g.last >= w {
		return g, 0, 0
	}
	c = len(s.chunks) - 1
	list := s.chunks[c].list
	switch i = len(list) - 1; {
	case list[i].last < w:
		return nil, c, i + 1
	case list[i].first <= w:
		return &list[i], c, i
	case list[0].first > w:
		c = sort.Search(c, func(c int) bool { return s.chunks[c].last().last >= w })
		list = s.chunks[c].list
	}
	if d := w - list[0].first; d >= 0 && d < int64(len(list)) && list[d].first == w { // each word has a segment
		return &list[d], c, int(d)
	}
	i = sort.Search(len(list), func(i int) bool { return list[i].last >= w })
	return &list[i], c, i
}

// word returns the bits of word w.
func (s *ranges) word(w int64) uint64 {
	if g, _, _ := s.search(w); g != nil && g.first <= w {
		return g.bits
	}
	return 0
}

func (s *ranges) has(o core.Offset) bool {
	return s.n > 0 && s.word(wordOf(o))>>(o&(wordSize-1))&1 != 0
}

// next returns the lowest offset of the set from o on.
func (s *ranges) next(o core.Offset) (core.Offset, bool) {
	w := wordOf(o)
	g, _, _ := s.search(w)
	if g != nil && g.first <= w {
		if rest := g.bits & bitsFrom(o); rest != 0 {
			return lowest(w, rest), true
		}
		g, _, _ = s.search(w + 1)
	}
	if g == nil {
		return 0, false
	}
	return lowest(g.first, g.bits), true
}

// add adds the offsets from one through another.
func (s *ranges) add(from, to core.Offset) { s.fill(from, to, fullWord) }

// remove removes the offsets from one through another, and returns how many of them were in the set.
func (s *ranges) remove(from, to core.Offset) int64 {
	before := s.n
	if before > 0 {
		s.fill(from, to, 0)
	}
	return before - s.n
}

// fill sets the bits of a range to those of value, which is 0 or fullWord.
func (s *ranges) fill(from, to core.Offset, value uint64) {
	switch first, last := wordOf(from), wordOf(to); {
	case from > to:
	case first == last:
		s.setBits(first, bitsFrom(from)&bitsThrough(to), value)
	default:
		s.setBits(first, bitsFrom(from), value)
		if first+1 < last {
			s.replace(segment{first + 1, last - 1, value})
		}
		s.setBits(last, bitsThrough(to), value)
	}
}

// addAll and removeAll add and remove the offsets of another set.
func (s *ranges) addAll(other *ranges)    { s.fillAll(other, fullWord) }
func (s *ranges) removeAll(other *ranges) { s.fillAll(other, 0) }

func (s *ranges) fillAll(other *ranges, value uint64) {
	for _, c := range other.chunks {
		for _, g := range c.list {
			if g.first == g.last {
				s.setBits(g.first, g.bits, value)
			} else {
				s.replace(segment{g.first, g.last, value})
			}
		}
	}
}

// setBits sets the bits of word w that are in mask to those of value.
func (s *ranges) setBits(w int64, mask, value uint64) {
	// A short queue changes only the first word of its sets.
	if len(s.chunks) > 0 {
		k := &s.chunks[0]
		g := &k.list[0]
		if word := g.bits&^mask | value&mask; g.first == w && !k.shared && word != 0 && word != fullWord && g.bits != fullWord {
			s.n += int64(bits.OnesCount64(word) - bits.OnesCount64(g.bits))
			g.bits = word
			return
		}
	}
	g, c, i := s.search(w)
	old := uint64(0)
	if g != nil && g.first <= w {
		old = g.bits
	}
	word := old&^mask | value&mask
	switch {
	case word == old:
		return
	case word == fullWord || old == fullWord:
		s.replace(segment{w, w, word})
		return
	case old == 0:
		s.insert(c, i, segment{w, w, word})
	case word == 0:
		s.drop(c, i, i+1)
	default:
		s.chunks[c].own()[i].bits = word
	}
	s.n += int64(bits.OnesCount64(word) - bits.OnesCount64(old))
}

// replace overwrites the words of a segment, whose bits may be 0.
func (s *ranges) replace(g segment) {
	right, c, i := s.clearWords(g.first, g.last)
	if g.bits == 0 {
		return
	}
	s.n += g.count()
	if g.bits != fullWord {
		s.insert(c, i, g)
		return
	}
	left, lc, li := s.search(g.first - 1)
	joinLeft := left != nil && left.bits == fullWord && left.last == g.first-1
	joinRight := right != nil && right.bits == fullWord && right.first == g.last+1
	switch {
	case joinLeft && joinRight:
		s.chunks[lc].own()[li].last = right.last
		s.drop(c, i, i+1)
	case joinLeft:
		s.chunks[lc].own()[li].last = g.last
	case joinRight:
		s.chunks[c].own()[i].first = g.first
	default:
		s.insert(c, i, g)
	}
}

// clearWords removes the words from first through last, and returns the result of a search for them.
func (s *ranges) clearWords(first, last int64) (*segment, int, int) {
	for {
		g, c, i := s.search(first)
		switch {
		case g == nil || g.first > last:
			return g, c, i
		case g.first < first:
			rest := segment{first, g.last, fullWord}
			s.chunks[c].own()[i].last = first - 1
			s.insert(c, i+1, rest)
		case g.last > last:
			s.n -= (last - g.first + 1) * wordSize
			s.chunks[c].own()[i].first = last + 1
		default:
			end := i
			for list := s.chunks[c].list; end < len(list) && list[end].last <= last; end++ {
				s.n -= list[end].count()
			}
			s.drop(c, i, end)
		}
	}
}

func (s *ranges) insert(c, i int, g segment) {
	if len(s.chunks) == 0 {
		s.chunks = slices.Grow(s.chunks, 1)[:1] // see drop
		k := &s.chunks[0]
		if !k.shared && len(k.list) == 0 {
			k.list = append(k.list, g)
			return
		}
	}
	s.chunks = insertElement(s.chunks, c, i, g)
}

// drop removes the segments of a chunk from i up to end.
func (s *ranges) drop(c, i, end int) {
	k := &s.chunks[c]
	switch rest := len(k.list) - (end - i); {
	case rest >= 16 && i == 0: // a short chunk keeps its capacity instead
		k.list = k.list[end:]
	case rest > 0:
		list := s.chunks[c].own()
		k.list = append(list[:i], list[end:]...)
	case len(s.chunks) == 1:
		k.list, s.chunks = k.list[:0], s.chunks[:0] // insert reuses the chunk
	case c == 0:
		*k = chunk[segment]{}
		s.chunks = s.chunks[1:]
	default:
		s.chunks = slices.Delete(s.chunks, c, c+1)
	}
}

// each calls fn for the ranges of the set between from and to, both included, in ascending order, until it returns
// false. fn may not change the set.
func (s *ranges) each(from, to core.Offset, fn func(from, to core.Offset) bool) {
	first := wordOf(from)
	_, c, i := s.search(first)
	start, end := core.Offset(0), core.Offset(-1) // a range that may continue in the next segment
scan:
	for ; c < len(s.chunks); c, i = c+1, 0 {
		for _, g := range s.chunks[c].list[i:] {
			if g.last == first {
				g.first, g.bits = first, g.bits&bitsFrom(from)
			}
			for g.bits != 0 {
				carried := g.bits + g.bits&-g.bits // clears the lowest run of ones, and sets the bit above it
				low, high := max(lowest(g.first, g.bits), from), lowest(g.last, carried)-1
				if low > to {
					break scan
				}
				if low != end+1 {
					if start <= end && !fn(start, end) {
						return
					}
					start = low
				}
				end, g.bits = min(high, to), g.bits&carried
			}
		}
	}
	if start <= end {
		fn(start, end)
	}
}

// firstRange returns the first range of the set between from and to.
func (s *ranges) firstRange(from, to core.Offset) (r core.OffsetRange, found bool) {
	s.each(from, to, func(from, to core.Offset) bool {
		r, found = core.OffsetRange{From: from, To: to}, true
		return false
	})
	return r, found
}

// count returns the number of offsets of the set between from and to, which must not be less than from.
func (s *ranges) count(from, to core.Offset) (n int64) {
	first, last := wordOf(from), wordOf(to)
	n -= int64(bits.OnesCount64(s.word(first)&^bitsFrom(from)) + bits.OnesCount64(s.word(last)&^bitsThrough(to)))
	for _, c, i := s.search(first); c < len(s.chunks); c, i = c+1, 0 {
		for _, g := range s.chunks[c].list[i:] {
			if g.first > last {
				return n
			}
			n += segment{max(g.first, first), min(g.last, last), g.bits}.count()
		}
	}
	return n
}

// eachOffset calls fn for each offset of the set between from and to, in ascending order. fn may not change the set.
func (s *ranges) eachOffset(from, to core.Offset, fn func(core.Offset)) {
	s.each(from, to, func(from, to core.Offset) bool {
		for o := from; o <= to; o++ {
			fn(o)
		}
		return true
	})
}

// rest frees the memory of a set that is empty.
func (s *ranges) rest() {
	if s.n == 0 {
		*s = ranges{}
	}
}

// list returns the ranges of the set between from and to, both included.
func (s *ranges) list(from, to core.Offset) []core.OffsetRange {
	var out []core.OffsetRange
	s.each(from, to, func(from, to core.Offset) bool {
		out = append(out, core.OffsetRange{From: from, To: to})
		return true
	})
	return out
}

// all returns the set's ranges.
func (s *ranges) all() []core.OffsetRange { return s.list(0, offsetMax) }

// segments returns an upper bound for the number of segments. It is exact for a set of one chunk.
func (s *ranges) segments() int {
	if len(s.chunks) == 0 {
		return 0
	}
	return (len(s.chunks)-1)*chunkMax + len(s.chunks[len(s.chunks)-1].list)
}

// clone returns an independent set.
func (s *ranges) clone() ranges { return ranges{shareChunks(s.chunks), s.n} }

func cloneSets(sets []ranges) (clones []ranges) {
	for i := range sets {
		clones = append(clones, sets[i].clone())
	}
	return clones
}
