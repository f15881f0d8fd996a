package writer

import (
	"trine/internal/core"
	"trine/internal/core/varint"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/wal"
)

// truncateCorrupt records the truncation after corrupt entries, just before a write replaces them. Until then they remain
// on the disk.
func (g *group) truncateCorrupt(s *index.Stream, batch *wal.Batch, w *core.Write) {
	if !s.NeedsTruncate || w.Fill || len(w.Entries) == 0 && w.Install == nil && w.Cut == 0 {
		return
	}
	base := core.Offset(-1)
	if len(w.Entries) > 0 && w.Entries[0].Index == s.PlannedLast+1 {
		base = w.Entries[0].Base
	}
	batch.Add(format.Header{Stream: s.ID, Kind: format.NoteTruncate, Index: s.PlannedLast + 1, Base: base}, nil)
}

// dropCatchUp adds the note that discards the catch-up entries.
func (g *group) dropCatchUp(s *index.Stream, batch *wal.Batch) {
	g.markClosed(segmentKey{s.ID, true})
	batch.Add(format.Header{Stream: s.ID, Kind: format.NoteDropCatchUp}, nil)
	s.PlannedCatchUp = 0
}

func (g *group) remove(s *index.Stream, batch *wal.Batch) {
	g.lockSegment(s) // an idle mark after the removal would create the stream again
	batch.Add(format.Header{Stream: s.ID, Kind: format.NoteRemove}, nil)
	s.PlannedLast, s.PlannedCheckpoint, s.PlannedStored, s.PlannedPath = 0, 0, false, core.FlushLazy // as NoteRemove leaves the stream
	g.markClosed(segmentKey{s.ID, false})
	g.markClosed(segmentKey{s.ID, true})
}

// installAndTruncate adds the notes for a write's Install and Cut.
func (g *group) installAndTruncate(s *index.Stream, batch *wal.Batch, w *core.Write) error {
	if w.Install != nil {
		h := format.Header{Stream: s.ID, Kind: format.NoteInstall}
		if w.Above > 0 {
			h.Kind, h.Index, h.Base = format.NoteInstallAbove, w.Above, g.set.cfg.BaseOffset(s, w.Above+1)
			if err := g.closeSegment(s, batch, false); err != nil {
				return err
			}
		}
		if err := g.closeSegment(s, batch, true); err != nil {
			return err
		}
		g.markClosed(segmentKey{s.ID, false})
		g.markClosed(segmentKey{s.ID, true})
		batch.Add(h, varint.EncodeCheckpoint(w.Install))
		s.PlannedLast, s.PlannedCheckpoint = w.Install.Index, w.Install.Index
	}
	if w.Cut == 0 || w.Cut > s.PlannedLast {
		return nil
	}
	if err := g.closeSegment(s, batch, false); err != nil {
		return err
	}
	batch.Add(format.Header{Stream: s.ID, Kind: format.NoteTruncate, Index: w.Cut, Base: g.set.cfg.BaseOffset(s, w.Cut)}, nil)
	s.PlannedLast = w.Cut - 1
	return nil
}

func (g *group) addEntries(s *index.Stream, batch *wal.Batch, w *core.Write, flags uint8) {
	batch.Reserve(bufferBytes(w))
	for i := range w.Entries {
		batch.AddEntry(w.Stream, &w.Entries[i], flags)
	}
	if n := len(w.Entries); n > 0 && flags&format.FlagCatchUp == 0 {
		s.PlannedLast = w.Entries[n-1].Index
	}
}

// addState adds the notes for the retention settings, the vote and the trim.
func (g *group) addState(batch *wal.Batch, w *core.Write) {
	if w.Keep != nil {
		batch.Add(format.Header{Stream: w.Stream, Kind: format.NoteRetention}, varint.Of(func(e *varint.Encoder) {
			e.Keep(w.Keep)
		}))
	}
	if w.State != nil {
		batch.Add(format.Header{Stream: w.Stream, Kind: format.NoteState, Epoch: w.State.Epoch,
			Base: core.Offset(w.State.Commit)}, varint.Of(func(e *varint.Encoder) {
			e.Uint(uint64(w.State.Vote))
		}))
	}
	if w.Trim > 0 {
		batch.Add(format.Header{Stream: w.Stream, Kind: format.NoteTrim, Base: w.Trim}, nil)
	}
}

// switchPath records a change of a stream's write path. It closes the open segments when leaving the unsynced path.
func (g *group) switchPath(s *index.Stream, batch *wal.Batch, w *core.Write, path core.Flush) error {
	if s.PlannedPath == path || !w.Sync && len(w.Entries) == 0 && w.Install == nil &&
		(s.PlannedStored || w.State == nil) {
		return nil
	}
	g.lockSegment(s)
	if path == core.FlushEach {
		for _, catchUp := range []bool{false, true} {
			if err := g.closeSegment(s, batch, catchUp); err != nil {
				return err
			}
		}
	}
	batch.Add(format.Header{Stream: s.ID, Kind: format.NoteWritePath, Count: int32(path)}, nil)
	s.PlannedPath, s.PlannedStored = path, true
	return nil
}

// closeSegment flushes the open segment, if there is one, and adds the note that closes it.
func (g *group) closeSegment(s *index.Stream, batch *wal.Batch, catchUp bool) error {
	l := segmentKey{s.ID, catchUp}
	p, _ := g.set.index.OpenSegment(s, catchUp)
	if p.Kind == 0 || g.closed[l] {
		return nil
	}
	g.lockSegment(s)
	g.markClosed(l)
	p, _ = g.set.index.OpenSegment(s, catchUp)
	if p.Kind == 0 {
		return nil // the cleaner has closed it meanwhile
	}
	if err := g.set.files.SyncSegment(p.File); err != nil {
		return err
	}
	p.Flags &^= format.PartOpen
	batch.Add(format.Header{Stream: s.ID, Kind: format.NoteFlushed}, format.FlushedNote(&p, catchUp))
	return nil
}

// markClosed records that the collected notes close an open segment.
func (g *group) markClosed(l segmentKey) {
	if g.closed == nil {
		g.closed = map[segmentKey]bool{}
	}
	g.closed[l] = true
}

// flushTrimmed flushes the open segment if it has records below start. A trim is durable at once. If a power failure
// then lost those records, the stream would end before its start, and the next records could not be read.
func (g *group) flushTrimmed(s *index.Stream, start core.Offset) error {
	if start == 0 {
		return nil
	}
	g.lockSegment(s)
	if p, _ := g.set.index.OpenSegment(s, false); p.Kind != 0 && p.Base < start {
		return g.set.files.SyncSegment(p.File)
	}
	return nil
}
