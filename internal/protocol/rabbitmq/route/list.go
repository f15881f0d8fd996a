package route

import "slices"

// searchMax is the length up to which searching a List is cheaper than indexing it.
const searchMax = 32

// List is a collection from which an item can be removed in constant time. A removal may change the order of the other
// items. The zero value is empty.
type List[T comparable] struct {
	Items []T // read-only

	// index is built by the first removal from a long list. It knows only one position of a repeated item, so Remove
	// searches for the others.
	index map[T]int
}

// Add appends an item.
func (l *List[T]) Add(item T) {
	if l.index != nil {
		l.index[item] = len(l.Items)
	}
	l.Items = append(l.Items, item)
}

// Remove removes one occurrence of an item, if there is one.
func (l *List[T]) Remove(item T) {
	if l.index == nil && len(l.Items) > searchMax {
		l.index = make(map[T]int, len(l.Items))
		for i, each := range l.Items {
			l.index[each] = i
		}
	}
	i, found := l.index[item]
	if !found {
		if i = slices.Index(l.Items, item); i < 0 {
			return
		}
	}
	last := len(l.Items) - 1
	l.Items[i] = l.Items[last]
	if l.index != nil {
		l.index[l.Items[i]] = i
		delete(l.index, item)
	}
	if l.Items = slices.Delete(l.Items, last, last+1); last == 0 {
		*l = List[T]{}
	}
}

// Lists has a List for each key that has items.
type Lists[T comparable] map[string]List[T]

// Add appends an item to the list of a key.
func (m Lists[T]) Add(key string, item T) {
	l := m[key]
	l.Add(item)
	m[key] = l
}

// Remove removes one occurrence of an item from the list of a key.
func (m Lists[T]) Remove(key string, item T) {
	l := m[key]
	if l.Remove(item); len(l.Items) > 0 {
		m[key] = l
	} else {
		delete(m, key)
	}
}
