package writer

import (
	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/wal"
)

// group collects what one call writes to the log. Both kinds of writer embed it, and reuse its memory.
type group struct {
	set       *Set
	batches   []wal.Batch
	call      uint64
	freeBytes int64
	rejected  []Rejection
	blocked   map[core.StreamID]bool
	closed    map[segmentKey]bool    // open segments that end with these notes
	locked    map[core.StreamID]bool // segment locks, until the notes are applied

	segments []newSegment // see large.go
	buf      []byte       // see writeFrames
}

type segmentKey struct {
	stream  core.StreamID
	catchUp bool
}

// begin starts a call. pending is how many bytes other calls are appending to segments.
func (g *group) begin(pending int64) {
	*g = group{set: g.set, batches: g.batches[:0], buf: g.buf, call: g.set.calls.Add(1), freeBytes: g.set.dir.FreeAfter(pending)}
}

// end releases the call's locks and large buffers.
func (g *group) end() {
	g.unlockSegments()
	for i := range g.batches {
		g.batches[i].Shrink(i == 0)
		g.batches[i].File, g.batches[i].Requests = nil, core.Emptied(g.batches[i].Requests)
	}
	g.batches, g.rejected, g.blocked = g.batches[:min(len(g.batches), 1)], nil, nil
}

// stream returns a stream, and initializes its planned values on its first use in this call.
func (g *group) stream(id core.StreamID) *index.Stream {
	g.set.index.Lock()
	defer g.set.index.Unlock()
	s := g.set.index.GetOrCreateLocked(id)
	if s.Call != g.call {
		s.Call, s.PlannedLast, s.PlannedPath, s.PlannedCheckpoint, s.PlannedStored = g.call, s.Last, s.Path, s.Checkpoint.Index, s.Stored
		s.PlannedCatchUp = 0
		if len(s.CatchUp) > 0 {
			s.PlannedCatchUp = s.CatchUp[len(s.CatchUp)-1].Last
		}
	}
	return s
}

// split returns the current batch. It begins one if there is none, or if the last one is large.
func (g *group) split() *wal.Batch {
	n := len(g.batches)
	if n > 0 && g.batches[n-1].Size() < wal.SplitBytes {
		return &g.batches[n-1]
	}
	if n < cap(g.batches) {
		g.batches = g.batches[:n+1]
	} else {
		g.batches = append(g.batches, wal.Batch{})
	}
	g.batches[n].Reset()
	g.batches[n].Requests = core.Emptied(g.batches[n].Requests)
	return &g.batches[n]
}

func (g *group) commit() error {
	return g.set.pipeline.CommitAll(g.batches, func(rest []wal.Batch, cause error) {
		for i := range rest {
			for _, w := range rest[i].Requests {
				g.reject(w, &core.Error{Op: "write journal", Name: format.StreamName(w.Stream), Kind: core.Full, Err: cause})
			}
		}
	})
}

// lockSegment takes a stream's segment lock until unlockSegments, unless the group already holds it.
func (g *group) lockSegment(s *index.Stream) {
	if g.locked[s.ID] {
		return
	}
	if g.locked == nil {
		g.locked = map[core.StreamID]bool{}
	}
	g.set.flusher.Locks.Lock(s.ID)
	g.locked[s.ID] = true
}

// unlockSegments releases the group's segment locks.
func (g *group) unlockSegments() {
	for id := range g.locked {
		g.set.flusher.Locks.Unlock(id)
	}
	g.locked = nil
}

// Batches returns the batches whose memory the writer keeps for its next call. The caller must not change them.
func (g *group) Batches() []wal.Batch { return g.batches[:cap(g.batches)] }
