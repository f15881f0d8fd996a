package topology

import "slices"

// linearSearchMax is the size up to which searching a slice is cheaper than building a map.
const linearSearchMax = 32

// orderedSet is a set that keeps its items in the order in which they were first added.
type orderedSet[T comparable] struct {
	items []T
	index map[T]struct{} // nil until it is needed
}

// add reports whether the item is new.
func (s *orderedSet[T]) add(item T) bool {
	if len(s.items) < linearSearchMax {
		if slices.Contains(s.items, item) {
			return false
		}
		s.items = append(s.items, item)
		return true
	}
	if s.index == nil {
		s.index = map[T]struct{}{}
		for _, old := range s.items {
			s.index[old] = struct{}{}
		}
	}
	if s.index[item] = struct{}{}; len(s.index) == len(s.items) {
		return false
	}
	s.items = append(s.items, item)
	return true
}

// reset empties the set. It drops the map, because clearing a large one would slow down every later use.
func (s *orderedSet[T]) reset() {
	clear(s.items)
	s.items, s.index = s.items[:0], nil
}
