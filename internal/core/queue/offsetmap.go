package queue

import (
	"iter"
	"slices"
	"sort"

	"trine/internal/core"
)

// offsetMap has a value other than 0 for some messages. It keeps them in the order of their offsets, in chunks, so that it
// is encoded without a sort, and a range is removed without a visit to each message. An empty map is nil.
type offsetMap[V int32 | core.Stamp] struct {
	chunks [][]offsetValue[V] // none is empty
	n      int
}

type offsetValue[V any] struct {
	offset core.Offset
	value  V
}

func (m *offsetMap[V]) len() int {
	if m == nil {
		return 0
	}
	return m.n
}

// search returns the place of the first element at or after an offset. If there is none, that is the end of the last chunk.
func (m *offsetMap[V]) search(o core.Offset) (c, i int) {
	last := len(m.chunks) - 1
	if first := m.chunks[0]; o > first[len(first)-1].offset {
		if c = last; o < m.chunks[last][0].offset {
			c = sort.Search(last, func(c int) bool { return m.chunks[c][len(m.chunks[c])-1].offset >= o })
		}
	}
	chunk := m.chunks[c]
	switch distance := o - chunk[0].offset; {
	case distance <= 0:
		return c, 0
	case o > chunk[len(chunk)-1].offset:
		return c, len(chunk)
	case distance < core.Offset(len(chunk)) && chunk[distance].offset == o: // the chunk has no gaps
		return c, int(distance)
	}
	return c, sort.Search(len(chunk), func(i int) bool { return chunk[i].offset >= o })
}

// get returns the value of a message, or 0.
func (m *offsetMap[V]) get(o core.Offset) V {
	if m == nil {
		return 0
	}
	if c, i := m.search(o); i < len(m.chunks[c]) && m.chunks[c][i].offset == o {
		return m.chunks[c][i].value
	}
	return 0
}

// all returns the elements in the order of their offsets.
func (m *offsetMap[V]) all() iter.Seq2[core.Offset, V] {
	return func(yield func(core.Offset, V) bool) {
		for c := 0; m != nil && c < len(m.chunks); c++ {
			for _, x := range m.chunks[c] {
				if !yield(x.offset, x.value) {
					return
				}
			}
		}
	}
}

// put sets the value of a message, unless v is 0.
func put[V int32 | core.Stamp](p **offsetMap[V], o core.Offset, v V) {
	m, x := *p, offsetValue[V]{o, v}
	if v == 0 {
		return
	} else if m == nil {
		*p = &offsetMap[V]{chunks: [][]offsetValue[V]{{x}}, n: 1}
		return
	}
	c, i := m.search(o)
	switch chunk := m.chunks[c]; {
	case i < len(chunk) && chunk[i].offset == o:
		chunk[i] = x
		return
	case len(chunk) < chunkMax:
		m.chunks[c] = slices.Insert(chunk, i, x)
	case i == len(chunk):
		m.chunks = append(m.chunks, append(make([]offsetValue[V], 0, chunkMax), x))
	default:
		chunk = slices.Insert(chunk, i, x)
		m.chunks[c] = slices.Clone(chunk[:chunkMax/2])
		m.chunks = slices.Insert(m.chunks, c+1, slices.Clone(chunk[chunkMax/2:]))
	}
	m.n++
}

// erase removes the messages from one offset through another.
func erase[V int32 | core.Stamp](p **offsetMap[V], from, to core.Offset) {
	m := *p
	if m == nil {
		return
	}
	c, i := m.search(from)
	emptyFrom, emptied := 0, 0 // the chunks that have become empty are adjacent
	for ; c < len(m.chunks) && i < len(m.chunks[c]) && m.chunks[c][i].offset <= to; c, i = c+1, 0 {
		chunk := m.chunks[c]
		end := len(chunk)
		if chunk[end-1].offset > to {
			for end = i + 1; chunk[end].offset <= to; {
				end++
			}
		}
		switch m.n -= end - i; {
		case end-i == len(chunk):
			emptyFrom, emptied = c-emptied, emptied+1
		case i == 0:
			m.chunks[c] = chunk[end:]
		default:
			m.chunks[c] = slices.Delete(chunk, i, end)
		}
		if rest := m.chunks[c]; len(rest) < cap(rest)/8 { // a few old messages must not keep a whole chunk in memory
			m.chunks[c] = slices.Clone(rest)
		}
	}
	switch {
	case m.n == 0:
		*p = nil
	case emptyFrom == 0:
		clear(m.chunks[:emptied])
		m.chunks = m.chunks[emptied:]
	default:
		m.chunks = slices.Delete(m.chunks, emptyFrom, emptyFrom+emptied)
	}
}
