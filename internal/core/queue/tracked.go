package queue

import (
	"iter"

	"trine/internal/core"
)

// trackedMap has the state of returned messages, with the totals that a new leader needs. An empty map is nil.
type trackedMap struct {
	messages        *offsetMap[core.TrackedMessage]
	lastOrder       int64
	annotationBytes int
}

// value returns the fields of a map that may be nil.
func (m *trackedMap) value() trackedMap {
	if m == nil {
		return trackedMap{}
	}
	return *m
}

func (m *trackedMap) len() int { return m.value().messages.len() }

// get returns the state of a message. Its Order is 0 if it was never returned.
func (m *trackedMap) get(o core.Offset) core.TrackedMessage { return m.value().messages.get(o) }

// from returns the messages from an offset on, in ascending order.
func (m *trackedMap) from(o core.Offset) iter.Seq2[core.Offset, core.TrackedMessage] {
	return m.value().messages.from(o)
}

// with stores the state of a message. Like append, it returns the updated map.
func (m *trackedMap) with(t core.TrackedMessage) *trackedMap {
	if m == nil {
		m = new(trackedMap)
	}
	m.annotationBytes += len(t.Annotations) - len(m.get(t.Offset).Annotations)
	m.lastOrder = max(m.lastOrder, t.Order)
	store(&m.messages, t.Offset, t)
	return m
}

// without removes a range of messages from a map that is not nil, and returns the updated map.
func (m *trackedMap) without(from, to core.Offset) *trackedMap {
	for o, t := range m.from(from) {
		if o > to || m.annotationBytes == 0 {
			break
		}
		m.annotationBytes -= len(t.Annotations)
	}
	erase(&m.messages, from, to)
	if m.messages == nil {
		return nil
	}
	return m
}

func (m *trackedMap) clone() *trackedMap {
	if m == nil {
		return nil
	}
	return &trackedMap{m.messages.clone(), m.lastOrder, m.annotationBytes}
}
