package flusher

import (
	"maps"
	"slices"
	"sync"

	"trine/internal/core"
)

// SegmentLocks has one lock for each stream. It is held by the caller that records that an open segment of the stream
// begins, was flushed or ends, from inspecting the segment until the record is applied. That includes flushes, so a single
// lock would make every writer wait for the others' segments. A writer collects several locks, but no two writers have a
// stream in common. The cleaner never waits while it holds one. Together these rules prevent deadlock.
//
// The lock also orders an idle mark with the notes that remove the mark or the stream.
type SegmentLocks struct {
	mu       sync.Mutex
	released sync.Cond
	locked   map[core.StreamID]bool
}

func newSegmentLocks() *SegmentLocks {
	l := &SegmentLocks{locked: map[core.StreamID]bool{}}
	l.released.L = &l.mu
	return l
}

// Lock waits for the lock of one stream.
func (l *SegmentLocks) Lock(id core.StreamID) { l.lockAvailable([]core.StreamID{id}) }

// lockAvailable waits until at least one of the streams is unlocked, and locks all that are.
func (l *SegmentLocks) lockAvailable(ids []core.StreamID) (got []core.StreamID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		for _, id := range ids {
			if !l.locked[id] {
				l.locked[id] = true
				got = append(got, id)
			}
		}
		if len(got) > 0 {
			return got
		}
		l.released.Wait()
	}
}

// Held returns the streams that are locked, in ascending order.
func (l *SegmentLocks) Held() []core.StreamID {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Sorted(maps.Keys(l.locked))
}

// Unlock releases the locks of streams.
func (l *SegmentLocks) Unlock(ids ...core.StreamID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range ids {
		delete(l.locked, id)
	}
	l.released.Broadcast()
}
