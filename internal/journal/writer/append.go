package writer

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/journal/datadir"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/vfs"
)

// GatherBytes is how many bytes of small frames are gathered for one write to a segment. It bounds a writer's buffer.
const GatherBytes = 256 << 10

// append writes a Write's entries to the open segment.
func (u *Unsynced) append(s *index.Stream, w *core.Write) error {
	u.set.index.Lock()
	p := s.OpenSegment(w.Fill)
	core.Assert(p != nil, "stream has entries but no open segment")
	at := format.Location{Kind: format.InSegment, File: p.File, Pos: p.End}
	h := u.set.files.Pin(format.InSegment, p.File)
	u.set.index.Unlock()
	f, err := u.set.files.Open(h)
	if err == nil {
		err = u.writeOrUndo(f, s, w, at)
	}
	if err == nil {
		u.set.index.Lock()
		u.appended(s, w, at)
		u.set.index.Unlock()
	}
	u.set.files.Release(h)
	if err != nil {
		return fmt.Errorf("write segment %q at byte offset %d: %w", h.Name, at.Pos, err)
	}
	return nil
}

// appended makes the entries that were written at the given place visible. The caller holds the index lock.
func (u *Unsynced) appended(s *index.Stream, w *core.Write, at format.Location) {
	start := at.Pos
	if !w.Fill {
		s.Dirty = s.Dirty && at.Pos > format.FileHeaderBytes // the previous segment was flushed when it ended
		u.set.flusher.MarkDirtyLocked(s)
	}
	for i := range w.Entries {
		e := &w.Entries[i]
		h := format.EntryHeader(s.ID, e, frameFlags(w))
		s.AddEntry(&h, e.Data, at)
		at.Pos += h.Size()
	}
	u.set.appended.Add(at.Pos - start)
	s.Stored = true
	if !u.catchUp {
		u.set.flusher.EnqueueLocked(s) // to be flushed when it is idle
	}
	if u.set.index.RuleCountLocked() > 0 && !w.Fill && u.set.flusher.CountUnflushedLocked(s.ID, w.Entries) && !slices.Contains(u.toFlush, s.ID) {
		u.toFlush = append(u.toFlush, s.ID)
	}
}

func frameFlags(w *core.Write) uint8 {
	if w.Fill {
		return format.FlagCatchUp
	}
	return 0
}

// writeOrUndo writes the entries at the end of a segment. If the disk is full, none of them stays.
func (u *Unsynced) writeOrUndo(f vfs.File, s *index.Stream, w *core.Write, at format.Location) error {
	if s.TornSegment == at.File { // otherwise a shorter write would be followed by stale bytes
		if err := datadir.TruncateAndSync(f, at.Pos); err != nil {
			return err
		}
		s.TornSegment = 0
	}
	err := u.writeFrames(f, w, at.Pos)
	if !vfs.Full(err) {
		return err
	}
	s.TornSegment = at.File
	if e := datadir.TruncateAndSync(f, at.Pos); e == nil {
		s.TornSegment = 0
	} else if !vfs.Full(e) {
		err = e
	}
	return err
}

// writeFrames writes the entries' frames in order, starting at pos. Large data is written without a copy.
func (g *group) writeFrames(f vfs.File, w *core.Write, pos int64) (err error) {
	write := func(b []byte) {
		if err == nil && len(b) > 0 {
			_, err = f.WriteAt(b, pos)
			pos += int64(len(b))
		}
	}
	b := g.buf[:0]
	for i := 0; i < len(w.Entries) && err == nil; i++ {
		e := &w.Entries[i]
		b = format.AppendHeader(b, format.EntryHeader(w.Stream, e, frameFlags(w)), e.Data)
		if len(e.Data) > format.LargeDataBytes {
			write(b)
			// The disk can begin with the first piece. Pieces share no sector, because format.HasHole would not
			// recognize one that was stored with only the earlier piece.
			for rest := e.Data; len(rest) > 0; {
				n := min(len(rest), int(format.AlignToSector(pos+g.set.cfg.LargeBytes)-pos))
				write(rest[:n])
				rest = rest[n:]
			}
			b = b[:0]
			continue
		}
		b = append(b, e.Data...)
		if len(b) >= GatherBytes {
			write(b)
			b = b[:0]
		}
	}
	write(b)
	g.buf = b
	return err
}
