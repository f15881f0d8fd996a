package queue

import (
	"maps"
	"slices"

	"trine/internal/core"
)

// Snapshot is the facts of a queue at one moment. It shares most of its memory with the queue. It is immutable, so other
// goroutines may call its methods while the queue continues.
type Snapshot struct{ state state }

// Snapshot returns the current facts. It does not visit the messages.
func (q *Queue) Snapshot() *Snapshot { return &Snapshot{q.state.clone()} }

// Restore returns a follower with the snapshot's facts.
func (s *Snapshot) Restore(set core.QueueSettings) *Queue {
	return &Queue{set: set, state: s.state.clone()}
}

// Encode returns a checkpoint for Decode.
func (s *Snapshot) Encode() []byte {
	own := s.state // lookups change the table's hint
	return own.encodeBlocks()
}

// Reclaim is like Queue.Reclaim.
func (s *Snapshot) Reclaim(below core.Offset) core.Reclaim {
	return core.Reclaim{Below: below, Keep: s.state.live.list(0, below-1)}
}

func (s *state) clone() state {
	c := *s
	c.live, c.given, c.table = s.live.clone(), cloneSets(s.given), s.table.clone(&s.live)
	c.reserved = s.reserved.clone()
	c.bytes, c.givenBytes = s.bytes.clone(), s.givenBytes.clone()
	if d := s.delayed; d != nil {
		c.delayed = &sizedSet{d.clone(), d.bytes.clone()}
	}
	c.spans = spans{list: append([]span(nil), s.spans.list...)}
	c.returns, c.tracked, c.sessions = s.returns.clone(), s.tracked.clone(), maps.Clone(s.sessions)
	c.progress = maps.Clone(s.progress)
	for page, runs := range c.progress {
		c.progress[page] = slices.Clone(runs)
	}
	return c
}
