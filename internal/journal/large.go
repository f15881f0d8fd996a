package journal

import (
	"path"
	"slices"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

// Every write to the write-ahead log waits for the flush of all earlier ones, so one large entry would delay all
// streams. The synced path therefore stores such an entry in a segment of its own, and flushes that first. The log then
// only records the segment. If the node stops in between, the next start removes the segment, which nothing refers to.

// IsLarge reports whether w should be passed to a [LargeWriter], so that other writes need not wait for it.
func (j *Journal) IsLarge(w *core.Write) bool {
	for i := range w.Entries {
		if int64(len(w.Entries[i].Data)) >= j.opt.LargeBytes {
			return !w.Fill
		}
	}
	return false
}

// LargeWriter is an additional writer for both write paths. As with a [LazyWriter], no other writer may write to the
// same stream at a time.
type LargeWriter struct {
	j        *Journal
	synced   group
	unsynced round
}

// NewLargeWriter returns a writer for the writes that [Journal.IsLarge] selects.
func (j *Journal) NewLargeWriter() *LargeWriter { return &LargeWriter{j: j} }

// Write is like [Journal.WriteEach] or [Journal.WriteLazy], depending on the path of each write. Only one goroutine may
// call it at a time.
func (w *LargeWriter) Write(ws []core.Write) (refused []Refusal, err error) {
	for len(ws) > 0 && err == nil {
		n := slices.IndexFunc(ws, func(next core.Write) bool { return next.Road != ws[0].Road })
		if n < 0 {
			n = len(ws)
		}
		var more []Refusal
		if ws[0].Road == core.FlushEach {
			more, err = w.synced.writeEach(w.j, ws[:n])
		} else {
			more, err = w.unsynced.carryOut(w.j, ws[:n], false)
		}
		refused, ws = append(refused, more...), ws[n:]
	}
	return refused, err
}

// ownSegment is a segment that was made for the entries of one write.
type ownSegment struct {
	stream core.StreamID // the cleaner may forget a removed stream during the write
	number uint64
}

// writeOwnSegment stores the entries of a large write in a new, flushed segment, which is not yet part of the stream.
func (g *group) writeOwnSegment(s *stream, w *core.Write) (*part, error) {
	r := &recycling{j: g.j}
	out := &copyOut{r: r, s: s, own: true}
	for i := 0; i < len(w.Entries) && out.err == nil; i++ {
		h := entryHead(s.id, &w.Entries[i], 0)
		out.add(&h, w.Entries[i].Data)
	}
	for _, number := range r.made {
		g.segments = append(g.segments, ownSegment{s.id, number})
	}
	err := out.close()
	if err == nil {
		err = g.j.fs.SyncDir(path.Join(g.j.dir, segmentDir))
	}
	if vfs.Full(err) {
		err = &core.Error{Op: "write journal", Name: streamName(s.id), Kind: core.Full, Err: err}
	}
	return &out.to, err
}

// addOwnSegment appends the segment to the stream, with the records that the unsynced path uses to begin and end one.
func (g *group) addOwnSegment(s *stream, lw *logWrite, p *part) {
	lw.Add(Head{Stream: s.id, Kind: NoteSegment}, segmentNote(p.file, p.first, p.base, false))
	lw.Add(Head{Stream: s.id, Kind: NoteFlushed}, flushedNote(p, false))
	s.tip = p.last
}

// removeUnusedSegments removes the segments of refused writes. After a failure they must stay, because the log on the
// disk may refer to them.
func (g *group) removeUnusedSegments() {
	if len(g.segments) == 0 {
		return
	}
	g.j.mu.Lock()
	for _, own := range g.segments {
		if s := g.j.streams[own.stream]; s == nil || !s.anyIn(inSegment, own.number) {
			g.j.doom(fileKey{inSegment, own.number})
		}
	}
	g.j.mu.Unlock()
	g.j.bury()
}
