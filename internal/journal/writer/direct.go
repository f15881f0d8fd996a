package writer

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/journal/datadir"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
)

// The entries of a stream that bulk.go selects are appended to a closed segment. The segment is flushed, and the log
// then records its new end, together with the rest of the call. Readers and recovery ignore the bytes after the recorded
// end, so a write that is rejected or interrupted has no effect, and missing bytes before that end are corruption.

// tail is the segment to which the current call appends a stream's entries. A stream has at most one in a call.
type tail struct {
	s       *index.Stream
	bulk    *index.BulkState // the stream loses it if the call removes the stream
	handle  *filecache.Handle
	file    vfs.File
	part    format.Part // includes the planned entries; zero in a new segment without any
	start   core.Offset // the stream's start offset before the call
	created bool
}

// end returns the position of the next frame.
func (t *tail) end() int64 { return max(t.part.End, format.FileHeaderBytes) }

// mayBeTrimmed reports whether a trim that precedes the next entries in the log could remove the segment.
func (t *tail) mayBeTrimmed() bool {
	p := &t.part
	return p.Kind != 0 && p.Last <= t.s.PlannedCheckpoint && p.Next <= max(p.Base, t.start, t.s.PlannedStart)
}

// writeDirect writes the entries of a valid write to the stream's segment, without flushing them. It returns nil if they
// belong in the log.
func (g *Synced) writeDirect(s *index.Stream, w *core.Write) (*tail, error) {
	if w.Remove || w.Install != nil || w.Cut != 0 || w.Fill {
		returnToLog(s)
	}
	if s.Bulk == nil || !s.Bulk.Direct || len(w.Entries) == 0 {
		return nil, nil
	}
	t, err := g.tailFor(s, w)
	if t != nil && err == nil {
		err = g.writeFrames(t.file, w, t.end())
		if err != nil {
			err = fmt.Errorf("write segment %q at byte offset %d: %w", t.handle.Name, t.end(), err)
		}
	}
	if t == nil || err != nil {
		returnToLog(s)
	}
	if vfs.Full(err) {
		err = &core.Error{Op: "write journal", Name: format.StreamName(s.ID), Kind: core.Full, Err: err}
	}
	return t, err
}

// tailFor returns the segment for a write's entries, or nil if there is none that can take them.
func (g *Synced) tailFor(s *index.Stream, w *core.Write) (*tail, error) {
	if i := slices.IndexFunc(g.tails, func(t *tail) bool { return t.s == s }); i >= 0 {
		if g.tails[i].mayBeTrimmed() {
			return nil, nil
		}
		return g.tails[i], nil
	}
	// A reused file of the log needs no space, so acknowledgments still succeed there when the disk is full.
	if len(g.tails) == DirectStreamsMax || g.freeBytes <= g.set.dir.LowSpaceBytes() {
		return nil, nil
	}
	t := g.claim(s, w)
	if t == nil {
		return nil, nil
	}
	if t.handle == nil {
		if err := g.beginSegment(t); err != nil {
			return nil, err
		}
	}
	g.tails = append(g.tails, t)
	var err error
	t.file, err = g.set.files.Open(t.handle)
	return t, err
}

// claim protects the stream's segment from the cleaner until releaseTails. It returns a tail without a handle if a new
// segment is due, and nil if the stream must return to the log.
func (g *Synced) claim(s *index.Stream, w *core.Write) *tail {
	g.set.index.Lock()
	defer g.set.index.Unlock()
	if s.Path != core.FlushEach || s.PendingCheckpoint != nil || s.Corruption != "" {
		return nil
	}
	t := &tail{s: s, bulk: s.Bulk, start: s.Start}
	if t.bulk.Segment == 0 {
		return t
	}
	if n := len(s.Parts); n > 0 {
		t.part = s.Parts[n-1]
	}
	p := &t.part
	if p.Kind != format.InSegment || p.File != t.bulk.Segment || p.Flags != 0 || p.Last != s.PlannedLast {
		return nil
	}
	if p.Bytes() >= g.set.index.SegmentBytesLocked(s) {
		t.part = format.Part{}
		return t
	}
	if t.bulk.Sealed || t.mayBeTrimmed() || format.ExceedsSpan(p.FirstTime, maxTimestamp(w), g.set.index.SegmentAgeLocked(s)) {
		return nil
	}
	t.bulk.Extending, t.handle = true, g.set.files.Pin(format.InSegment, p.File)
	delete(s.Uses, p.File) // it grows after it was measured
	return t
}

// maxTimestamp returns the highest timestamp in a write's entries, or -1 if there is none.
func maxTimestamp(w *core.Write) core.Stamp {
	stamp := core.Stamp(-1)
	for i := range w.Entries {
		h := format.EntryHeader(w.Stream, &w.Entries[i], 0)
		stamp = max(stamp, format.MaxTimestamp(&h, w.Entries[i].Data))
	}
	return stamp
}

// beginSegment creates and claims the segment of a tail.
func (g *Synced) beginSegment(t *tail) error {
	n, err := g.set.files.CreateSegment(t.s.ID)
	if err != nil {
		return err
	}
	g.segments = append(g.segments, newSegment{t.s.ID, n})
	t.handle, t.created = g.set.files.Pin(format.InSegment, n), true
	g.set.index.Lock()
	defer g.set.index.Unlock()
	t.bulk.Segment, t.bulk.Sealed, t.bulk.Extending = n, false, true
	return nil
}

// addDirect adds the notes for the entries that writeDirect has written.
func (g *Synced) addDirect(t *tail, batch *wal.Batch, w *core.Write) {
	first, from := t.part.Kind == 0, t.end()
	for i := range w.Entries {
		h := format.EntryHeader(w.Stream, &w.Entries[i], 0)
		t.part.Extend(&h, w.Entries[i].Data, format.Location{Kind: format.InSegment, File: t.handle.ID.Number, Pos: t.end()})
	}
	g.set.appended.Add(t.end() - from)
	if first {
		g.addOwnSegment(t.s, batch, &t.part)
		return
	}
	batch.Add(format.Header{Stream: w.Stream, Kind: format.NoteFlushed}, format.FlushedNote(&t.part, false))
	t.s.PlannedLast = t.part.Last
}

// flushTails flushes the call's segments in parallel, and the names of the new ones.
func (g *Synced) flushTails() error {
	if len(g.tails) == 0 {
		return nil
	}
	err := datadir.ForEach(len(g.tails), min(len(g.tails), g.set.cfg.FlushesAtOnce), func(i int) error {
		t := g.tails[i]
		if err := g.set.dir.Volume.SyncUrgent(t.handle.Name, t.file); err != nil {
			return err
		}
		if err := t.file.Check(); err != nil {
			return fmt.Errorf("writes to %q are not being persisted: %w", t.handle.Name, err)
		}
		return nil
	})
	if err == nil && slices.ContainsFunc(g.tails, func(t *tail) bool { return t.created }) {
		err = g.set.dir.SyncSegmentDir()
	}
	return err
}

// truncateRejected frees the space that rejected writes occupy after the recorded ends of the call's segments. Call it
// after the commit.
func (g *Synced) truncateRejected() error {
	if len(g.rejected) == 0 {
		return nil
	}
	for _, t := range g.tails {
		end := g.recordedEnd(t)
		if end == 0 {
			continue
		}
		if err := t.file.Truncate(end); err != nil && !vfs.Full(err) {
			return fmt.Errorf("truncate segment %q: %w", t.handle.Name, err)
		}
	}
	return nil
}

// recordedEnd returns the end of a tail's segment in the index, or 0 if its stream does not refer to it.
func (g *Synced) recordedEnd(t *tail) int64 {
	g.set.index.Lock()
	defer g.set.index.Unlock()
	for _, p := range slices.Backward(t.s.Parts) {
		if p.Kind == format.InSegment && p.File == t.handle.ID.Number {
			return p.End
		}
	}
	return 0
}

// releaseTails ends the call's claims.
func (g *Synced) releaseTails() {
	for _, t := range g.tails {
		g.set.index.Lock()
		t.bulk.Extending = false
		g.set.index.Unlock()
		g.set.files.Release(t.handle)
	}
}
