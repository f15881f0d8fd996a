package journal

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

// gatherBytes is how many bytes of small frames are gathered for one write to a segment. It bounds a writer's buffer.
const gatherBytes = 256 << 10

// append writes a Write's entries to the open segment.
func (r *round) append(s *stream, w *core.Write) error {
	j := r.j
	j.mu.Lock()
	p := s.open(w.Fill)
	core.Assert(p != nil, "stream has entries but no open segment")
	at := place{inSegment, p.file, p.end}
	h := j.pin(inSegment, p.file)
	j.mu.Unlock()
	f, err := j.file(h)
	if err == nil {
		err = r.writeOrUndo(f, s, w, at)
	}
	j.mu.Lock()
	closing := j.unpin(h)
	if err == nil {
		r.appended(s, w, at)
	}
	j.mu.Unlock()
	if len(closing) > 0 {
		j.bury(closing...)
	}
	if err != nil {
		return fmt.Errorf("write segment %q at byte offset %d: %w", h.name, at.pos, err)
	}
	return nil
}

// appended makes the entries that were written at the given place visible. Call it with mu held.
func (r *round) appended(s *stream, w *core.Write, at place) {
	j := r.j
	if !w.Fill {
		s.dirty = s.dirty && at.pos > segmentHead // the previous segment was flushed when it ended
		j.aging.written(s)
	}
	for i := range w.Entries {
		e := &w.Entries[i]
		h := entryHead(s.id, e, frameFlags(w))
		s.entered(&h, e.Data, at)
		at.pos += h.Size()
		j.stats.SegmentBytes += h.Size()
	}
	s.known = true
	if !r.fills {
		j.wait(s) // to be flushed when it rests
	}
	if len(j.local) > 0 && !w.Fill && j.countUnflushed(s.id, w.Entries) && !slices.Contains(r.toFlush, s.id) {
		r.toFlush = append(r.toFlush, s.id)
	}
}

func frameFlags(w *core.Write) uint8 {
	if w.Fill {
		return FlagFill
	}
	return 0
}

// writeOrUndo writes the entries at the end of a segment. If the disk is full, none of them stays.
func (r *round) writeOrUndo(f vfs.File, s *stream, w *core.Write, at place) error {
	if s.torn == at.file { // else a shorter write would leave remains behind it
		if err := cutOff(f, at.pos); err != nil {
			return err
		}
		s.torn = 0
	}
	err := r.writeFrames(f, w, at.pos)
	if !vfs.Full(err) {
		return err
	}
	s.torn = at.file
	if e := cutOff(f, at.pos); e == nil {
		s.torn = 0
	} else if !vfs.Full(e) {
		err = e
	}
	return err
}

// writeFrames writes the entries' frames in order, starting at pos. Large data is written without a copy.
func (r *round) writeFrames(f vfs.File, w *core.Write, pos int64) (err error) {
	write := func(b []byte) {
		if err == nil && len(b) > 0 {
			_, err = f.WriteAt(b, pos)
			pos += int64(len(b))
		}
	}
	b := r.buf[:0]
	for i := 0; i < len(w.Entries) && err == nil; i++ {
		e := &w.Entries[i]
		b = appendHead(b, entryHead(w.Stream, e, frameFlags(w)), e.Data)
		if len(e.Data) > largeData {
			write(b)
			for piece := range slices.Chunk(e.Data, int(r.j.opt.LargeBytes)) { // the disk can begin with the first
				write(piece)
			}
			b = b[:0]
		} else if b = append(b, e.Data...); len(b) >= gatherBytes {
			write(b)
			b = b[:0]
		}
	}
	write(b)
	r.buf = b
	return err
}

// cutOff ends a file there, so that nothing of what stood behind comes back.
func cutOff(f vfs.File, end int64) error {
	if err := f.Truncate(end); err != nil {
		return err
	}
	return f.Sync()
}
