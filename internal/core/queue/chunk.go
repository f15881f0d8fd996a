package queue

import "slices"

// chunkMax limits the elements that one change of a set or map moves or copies.
const chunkMax = 256

// chunk is a part of a sorted list. Clones of the list share it until it changes.
type chunk[T any] struct {
	list   []T
	shared bool
}

func (c *chunk[T]) last() *T { return &c.list[len(c.list)-1] }

// own returns the elements for a change.
func (c *chunk[T]) own() []T {
	if c.shared {
		*c = chunk[T]{list: slices.Clone(c.list)}
	}
	return c.list
}

// shareChunks returns a clone of a list. It does not write to an unchanged clone, so goroutines can share that.
func shareChunks[T any](chunks []chunk[T]) []chunk[T] {
	for i := range chunks {
		if !chunks[i].shared {
			chunks[i].shared = true
		}
	}
	return append([]chunk[T](nil), chunks...)
}

// insertElement inserts x at index i of chunk c, which it splits if it is full. It returns the updated list.
func insertElement[T any](chunks []chunk[T], c, i int, x T) []chunk[T] {
	switch list := chunks[c].list; {
	case i == chunkMax:
		c, i = c+1, 0
		chunks = slices.Insert(chunks, c, chunk[T]{})
	case len(list) == chunkMax:
		split := chunkMax / 2
		if c == len(chunks)-1 && i >= chunkMax-4 { // a set that fragments in ascending order would leave all chunks half empty
			split = i
		}
		chunks[c] = chunk[T]{list: slices.Clone(list[:split])}
		chunks = slices.Insert(chunks, c+1, chunk[T]{list: slices.Clone(list[split:])})
		if i > split {
			c, i = c+1, i-split
		}
	}
	list := append(chunks[c].own(), x)
	if i < len(list)-1 {
		copy(list[i+1:], list[i:])
		list[i] = x
	}
	chunks[c].list = list
	return chunks
}
