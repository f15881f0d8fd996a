package offsets

import (
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/topology"
)

var AppendKey = appendKey

func (s *Store) Stream() *front.LazyStream { return s.stream.Load() }
func (s *Store) Next() core.Offset         { return s.next }
func (s *Store) Histories() int            { return len(s.histories) }

func (s *Store) DeleteMatching(group, prefix string, done func(error)) {
	s.deleteMatching(group, prefix, done)
}

// ApplyRead applies the result of a read, as if it came from the stream.
func (s *Store) ApplyRead(stream *front.LazyStream, a *core.ReadAnswer, trimmed bool) {
	for _, done := range s.applyRead(stream, a, trimmed) {
		done(nil)
	}
}

// Restated returns the record that would restate a group's offset now.
func (s *Store) Restated(group string, q *topology.Queue) core.Record {
	s.mu.Lock()
	r, order := s.restated(string(appendKey(nil, []byte(group), q)))
	s.mu.Unlock()
	return s.withOrder(r, order)
}

// Add batches an explicit commit.
func (c *Session) Add(r core.Record) { c.add(r) }
