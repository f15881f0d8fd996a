package journal

import (
	"sync"

	"trine/internal/core"
)

// shapeLocks has one lock for each stream. It is held by whoever records that an open segment of the stream begins,
// was flushed or ends, from inspecting the segment until the record is applied. That includes flushes, so a single
// lock would make every writer wait for the others' segments.
//
// A writer collects several locks, but no two writers have a stream in common. The cleaner never waits while it
// holds one. Together these rules prevent deadlock.
type shapeLocks struct {
	mu       sync.Mutex
	released sync.Cond
	locked   map[core.StreamID]bool
}

func newShapeLocks() *shapeLocks {
	l := &shapeLocks{locked: map[core.StreamID]bool{}}
	l.released.L = &l.mu
	return l
}

// lock waits for the lock of one stream.
func (l *shapeLocks) lock(id core.StreamID) { l.lockFree([]core.StreamID{id}) }

// lockFree waits until at least one of the streams is unlocked, and locks all that are.
func (l *shapeLocks) lockFree(ids []core.StreamID) (got []core.StreamID) {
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

func (l *shapeLocks) unlock(ids ...core.StreamID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range ids {
		delete(l.locked, id)
	}
	l.released.Broadcast()
}

// hold takes the stream's shape lock until letGo, unless the group has it already.
func (g *group) hold(s *stream) {
	if g.held[s.id] {
		return
	}
	if g.held == nil {
		g.held = map[core.StreamID]bool{}
	}
	g.j.shape.lock(s.id)
	g.held[s.id] = true
}

// letGo releases the group's shape locks.
func (g *group) letGo() {
	for id := range g.held {
		g.j.shape.unlock(id)
	}
	g.held = nil
}
