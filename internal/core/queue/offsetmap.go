package queue

import (
	"iter"
	"slices"
	"sort"

	"trine/internal/core"
)

// offsetMap has a value for some messages. It keeps them in the order of their offsets, in chunks, so that it
// is encoded without a sort, and a range is removed without a visit to each message. An empty map is nil.
type offsetMap[V any] struct {
	chunks []chunk[offsetValue[V]] // none is empty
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

func (m *offsetMap[V]) clone() *offsetMap[V] {
	if m == nil {
		return nil
	}
	return &offsetMap[V]{shareChunks(m.chunks), m.n}
}

// search returns the place of the first element at or after an offset. If there is none, that is the end of the last chunk.
func (m *offsetMap[V]) search(o core.Offset) (c, i int) {
	last := len(m.chunks) - 1
	if o > m.chunks[0].last().offset {
		if c = last; o < m.chunks[last].list[0].offset {
			c = sort.Search(last, func(c int) bool { return m.chunks[c].last().offset >= o })
		}
	}
	chunk := m.chunks[c].list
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

// get returns the value of a message, or the zero value.
func (m *offsetMap[V]) get(o core.Offset) (v V) {
	if m == nil {
		return v
	}
	if c, i := m.search(o); i < len(m.chunks[c].list) && m.chunks[c].list[i].offset == o {
		return m.chunks[c].list[i].value
	}
	return v
}

// all returns the elements in the order of their offsets.
func (m *offsetMap[V]) all() iter.Seq2[core.Offset, V] { return m.from(0) }

// from is like all, for the elements from an offset on. The caller may replace the value of the current one.
func (m *offsetMap[V]) from(o core.Offset) iter.Seq2[core.Offset, V] {
	return func(yield func(core.Offset, V) bool) {
		if m == nil {
			return
		}
		for c, i := m.search(o); c < len(m.chunks); c, i = c+1, 0 {
			for _, x := range m.chunks[c].list[i:] {
				if !yield(x.offset, x.value) {
					return
				}
			}
		}
	}
}

// put sets the count of a message, unless it is 0.
func put(p **offsetMap[int32], o core.Offset, count int32) {
	if count != 0 {
		store(p, o, count)
	}
}

// store sets the value of a message.
func store[V any](p **offsetMap[V], o core.Offset, v V) {
	m, x := *p, offsetValue[V]{o, v}
	if m == nil {
		*p = &offsetMap[V]{chunks: []chunk[offsetValue[V]]{{list: []offsetValue[V]{x}}}, n: 1}
		return
	}
	c, i := m.search(o)
	if k := &m.chunks[c]; i < len(k.list) && k.list[i].offset == o {
		k.own()[i] = x
		return
	}
	m.chunks = insertElement(m.chunks, c, i, x)
	m.n++
}

// erase removes the messages from one offset through another.
func erase[V any](p **offsetMap[V], from, to core.Offset) {
	m := *p
	if m == nil {
		return
	}
	c, i := m.search(from)
	emptyFrom, emptied := 0, 0 // the chunks that have become empty are adjacent
	for ; c < len(m.chunks) && i < len(m.chunks[c].list) && m.chunks[c].list[i].offset <= to; c, i = c+1, 0 {
		chunk := m.chunks[c].list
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
			clear(m.chunks[c].own()[:end])
			m.chunks[c].list = m.chunks[c].list[end:]
		default:
			m.chunks[c].list = slices.Delete(m.chunks[c].own(), i, end)
		}
		if rest := m.chunks[c].list; len(rest) < cap(rest)/8 { // a few old messages must not keep a whole chunk in memory
			m.chunks[c].list = slices.Clone(rest)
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
