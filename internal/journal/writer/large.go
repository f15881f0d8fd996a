package writer

import (
	"slices"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/segment"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
)

// Every write to the write-ahead log waits for the flush of all earlier ones, so one large entry would delay all
// streams. The synced path therefore stores such an entry in a segment of its own, and flushes that first. The log then
// only records the segment. If the node stops in between, the next start removes the segment, which nothing refers to.

// IsLarge reports whether w should be passed to a [Large] writer, so that other writes need not wait for it.
func (set *Set) IsLarge(w *core.Write) bool {
	for i := range w.Entries {
		if int64(len(w.Entries[i].Data)) >= set.cfg.LargeBytes {
			return !w.Fill
		}
	}
	return false
}

// Large is a writer for both paths. Only one goroutine may use it at a time.
type Large struct {
	synced   *Synced
	unsynced *Unsynced
}

// Write is like [Synced.Write] or [Unsynced.Write], depending on the path of each write.
func (w *Large) Write(ws []core.Write) (rejected []Rejection, err error) {
	for len(ws) > 0 && err == nil {
		n := slices.IndexFunc(ws, func(next core.Write) bool { return next.Road != ws[0].Road })
		if n < 0 {
			n = len(ws)
		}
		var more []Rejection
		if ws[0].Road == core.FlushEach {
			more, err = w.synced.Write(ws[:n])
		} else {
			more, err = w.unsynced.WriteSlow(ws[:n])
		}
		rejected, ws = append(rejected, more...), ws[n:]
	}
	return rejected, err
}

// newSegment is a segment that was made for the entries of one write.
type newSegment struct {
	stream core.StreamID // the cleaner may forget a removed stream during the write
	number uint64
}

// writeOwnSegment stores the entries of a large write in a new, flushed segment, which is not yet part of the stream.
func (g *group) writeOwnSegment(s *index.Stream, w *core.Write) (*format.Part, error) {
	out := segment.NewBuilder(g.set.files, s.ID, g.set.cfg.LargeBytes)
	for i := range w.Entries {
		h := format.EntryHeader(s.ID, &w.Entries[i], 0)
		out.Add(&h, w.Entries[i].Data) // Finish returns the error
	}
	for _, number := range out.Created() {
		g.segments = append(g.segments, newSegment{s.ID, number})
	}
	p, err := out.Finish()
	if err == nil {
		err = g.set.dir.SyncSegmentDir()
	}
	if vfs.Full(err) {
		err = &core.Error{Op: "write journal", Name: format.StreamName(s.ID), Kind: core.Full, Err: err}
	}
	return &p, err
}

// addOwnSegment appends the segment to the stream, with the records that the unsynced path uses to begin and end one.
func (g *group) addOwnSegment(s *index.Stream, batch *wal.Batch, p *format.Part) {
	batch.Add(format.Header{Stream: s.ID, Kind: format.NoteSegment}, format.SegmentNote(p.File, p.First, p.Base, false))
	batch.Add(format.Header{Stream: s.ID, Kind: format.NoteFlushed}, format.FlushedNote(p, false))
	s.PlannedLast = p.Last
}

// removeUnusedSegments removes the segments of rejected writes. After a failure they must stay, because the log on the
// disk may refer to them.
func (g *group) removeUnusedSegments() {
	if len(g.segments) == 0 {
		return
	}
	g.set.index.Lock()
	for _, own := range g.segments {
		if s := g.set.index.GetLocked(own.stream); s == nil || !s.RefersTo(format.InSegment, own.number) {
			g.set.files.MarkObsolete(format.FileID{Kind: format.InSegment, Number: own.number})
		}
	}
	g.set.index.Unlock()
	g.set.files.RemoveObsolete()
}
