package node

import (
	"sync"

	"trine/internal/core"
)

// slowWrites passes the unsynced writes that would wait for the disk to a second writer, so that they delay no other
// stream of their event loop. A stream stays with that writer until all its writes there have completed.
type slowWrites struct {
	writer *road
	find   func([]core.Write) []core.StreamID // see journal.Journal.SlowStreams

	mu      sync.Mutex
	pending map[core.StreamID]int // writes of each stream that were set apart and have not completed
}

// newSlowWrites returns a slowWrites that uses writer. The caller must run and close that writer.
func newSlowWrites(writer *road, find func([]core.Write) []core.StreamID) *slowWrites {
	s := &slowWrites{writer: writer, find: find, pending: map[core.StreamID]int{}}
	writer.completed = s.completed
	return s
}

// split separates the writes of slow streams from the others, which stay in the memory of ws. Both keep their order. The
// caller must pass the slow ones to the second writer.
func (s *slowWrites) split(ws []core.Write) (fast, slow []core.Write) {
	found := s.find(ws)
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(found) == 0 && len(s.pending) == 0 {
		return ws, nil
	}
	for _, id := range found {
		if _, known := s.pending[id]; !known {
			s.pending[id] = 0
		}
	}
	fast = ws[:0]
	for _, w := range ws {
		if _, isSlow := s.pending[w.Stream]; isSlow {
			s.pending[w.Stream]++
			slow = append(slow, w)
		} else {
			fast = append(fast, w)
		}
	}
	return fast, slow
}

// completed records that the second writer has reported the outcome of writes.
func (s *slowWrites) completed(ws []core.Write) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range ws {
		id := ws[i].Stream
		s.pending[id]--
		if s.pending[id] == 0 {
			delete(s.pending, id)
		}
	}
}
