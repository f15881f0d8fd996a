package ordered

import (
	"slices"
	"strings"
)

// Map is a map with sorted string keys. It stores them in blocks of limited size, so that an insertion or a deletion
// moves few entries. Concurrent reads are safe.
type Map[V any] struct {
	byKey  map[string]*entry[V]
	blocks [][]*entry[V]
}

type entry[V any] struct {
	key   string
	value V
}

const blockMax = 512

// NewMap returns an empty Map.
func NewMap[V any]() *Map[V] { return &Map[V]{byKey: map[string]*entry[V]{}} }

// Len returns the number of keys.
func (m *Map[V]) Len() int { return len(m.byKey) }

// Get returns the value of a key, and whether the key exists.
func (m *Map[V]) Get(key string) (v V, ok bool) {
	if e := m.byKey[key]; e != nil {
		return e.value, true
	}
	return v, false
}

// find returns the block and the position at which a key is, or would be inserted. The map must not be empty.
func (m *Map[V]) find(key string) (block, position int) {
	block, found := slices.BinarySearchFunc(m.blocks, key, func(b []*entry[V], key string) int { return strings.Compare(b[0].key, key) })
	if !found && block > 0 {
		block--
	}
	position, _ = slices.BinarySearchFunc(m.blocks[block], key, func(e *entry[V], key string) int { return strings.Compare(e.key, key) })
	return block, position
}

// Put sets the value of a key.
func (m *Map[V]) Put(key string, v V) {
	if e := m.byKey[key]; e != nil {
		e.value = v
		return
	}
	e := &entry[V]{key, v}
	m.byKey[key] = e
	if len(m.blocks) == 0 {
		m.blocks = append(m.blocks, []*entry[V]{e})
		return
	}
	i, j := m.find(key)
	b := slices.Insert(m.blocks[i], j, e)
	m.blocks[i] = b
	if len(b) <= blockMax {
		return
	}
	cut := blockMax / 2
	if j == len(b)-1 { // Keys that arrive in order fill their blocks.
		cut = j
	}
	m.blocks = slices.Insert(m.blocks, i+1, slices.Clone(b[cut:]))
	clear(b[cut:])
	m.blocks[i] = b[:cut]
}

// Delete removes a key if it exists.
func (m *Map[V]) Delete(key string) {
	if m.byKey[key] == nil {
		return
	}
	delete(m.byKey, key)
	i, j := m.find(key)
	if m.blocks[i] = slices.Delete(m.blocks[i], j, j+1); len(m.blocks[i]) == 0 {
		m.blocks = slices.Delete(m.blocks, i, i+1)
	}
}

// Each calls do for every key that starts with prefix, in order. The function must not add or delete keys.
func (m *Map[V]) Each(prefix string, do func(key string, v V)) {
	if len(m.blocks) == 0 {
		return
	}
	for i, j := m.find(prefix); i < len(m.blocks); i, j = i+1, 0 {
		for _, e := range m.blocks[i][j:] {
			if !strings.HasPrefix(e.key, prefix) {
				return
			}
			do(e.key, e.value)
		}
	}
}

// Values returns the values of the keys that start with prefix, in the order of the keys.
func (m *Map[V]) Values(prefix string) (values []V) {
	values = slices.Grow(values, m.countBetween(prefix, prefix+"\xff")) // exact for keys in UTF-8
	m.Each(prefix, func(_ string, v V) { values = append(values, v) })
	return values
}

// countBetween returns the number of keys from one key up to, but excluding, a later one.
func (m *Map[V]) countBetween(from, to string) int {
	if len(m.blocks) == 0 {
		return 0
	}
	first, skipped := m.find(from)
	last, count := m.find(to)
	for _, b := range m.blocks[first:last] {
		count += len(b)
	}
	return count - skipped
}
