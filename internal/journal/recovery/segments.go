package recovery

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"

	"trine/internal/core"
	"trine/internal/journal/datadir"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
)

// segmentEnd is an open segment that recovery has closed.
type segmentEnd struct {
	stream core.StreamID
	p      format.Part
}

// openSegments recovers the unflushed end of a stream's open segment, and checks its other segments.
func (rc *recovery) openSegments(s *index.Stream) error {
	s.MayBeTruncated = rc.mayBeTruncated(s)
	if p := s.OpenSegment(false); p != nil {
		d := *p
		s.Durable = &d
		rc.Flusher.EnqueueLocked(s)
		if err := rc.extend(s, p); err != nil {
			return err
		}
		if p.End > d.End { // these entries disprove an idle mark, whose removal the log may have lost to corruption
			s.MayBeTruncated = rc.report.Owes
			if s.MarkedIdle {
				rc.notIdle = append(rc.notIdle, s.ID)
			}
		}
	}
	if len(s.CatchUp) > 0 { // its progress is unknown, so the catch-up restarts
		s.CatchUp = nil
		rc.interrupted = append(rc.interrupted, s.ID)
	}
	s.Trim(rc.Index.DiscardLocked)
	if n := len(s.Parts); n > 0 {
		s.Last = max(s.Last, s.Parts[n-1].Last)
	}
	return rc.checkSegmentSizes(s)
}

// checkSegmentSizes marks a stream as corrupt if a closed segment is missing or truncated.
func (rc *recovery) checkSegmentSizes(s *index.Stream) error {
	for i := range s.Parts {
		p := &s.Parts[i]
		if p.Kind != format.InSegment || p.Flags&format.PartOpen != 0 || p.End == p.Pos {
			continue
		}
		name, size := rc.Dir.FileName(format.FileID{Kind: format.InSegment, Number: p.File}), int64(0)
		f, err := rc.Dir.Open(name)
		if err == nil {
			size, err = f.Size()
			f.Close()
		}
		switch {
		case errors.Is(err, fs.ErrNotExist):
			rc.markCorrupt(format.Corrupt(name, 0, err), s.ID)
		case err != nil:
			return fmt.Errorf("read segment %q: %w", name, err)
		case size < p.End:
			rc.markCorrupt(format.Corrupt(name, size, fmt.Errorf("the last %d bytes are missing", p.End-size)), s.ID)
		}
	}
	return nil
}

// extend adds the intact, consecutive frames after the recorded flush to an open segment.
func (rc *recovery) extend(s *index.Stream, p *format.Part) error {
	h, f, err := rc.Files.Acquire(p.Kind, p.File)
	defer rc.Files.Release(h)
	var d *format.CorruptionError
	if errors.As(err, &d) {
		rc.invalidHeader(s, p, d)
		return nil
	}
	if err != nil {
		return err
	}
	size, err := f.Size()
	if err != nil {
		return fmt.Errorf("read segment %q: %w", h.Name, err)
	}
	if size < p.End {
		rc.markCorrupt(format.Corrupt(h.Name, size, fmt.Errorf("the last %d bytes are missing", p.End-size)), s.ID)
		rc.endSegment(s)
		return nil
	}
	t := fileTail{InheritedRange: datadir.InheritedRange{From: p.End}, name: h.Name, stream: s, segment: h.ID}
	if p.End == p.Pos { // no flush of the header is recorded either
		t.From, t.Checksum = 0, crc32.Checksum(format.FileHeader(format.SegmentMagic, rc.Dir.ID, p.File, s.ID), format.Castagnoli)
	}
	rc.frames.Reset(f, p.End, size)
	if err := rc.scanFrames(&t, p); err != nil {
		return fmt.Errorf("read segment %q: %w", h.Name, err)
	}
	t.To = rc.frames.Pos
	if t.To > t.From || t.truncate {
		rc.tails = append(rc.tails, t)
		rc.Flusher.MarkDirtyLocked(s)
	}
	return nil
}

// scanFrames adds frames to a part and to its tail's checksum, up to the first invalid one.
func (rc *recovery) scanFrames(t *fileTail, p *format.Part) error {
	for c := &rc.frames; c.Pos < c.Size; {
		b, err := c.Peek()
		if err != nil {
			return err
		}
		h, data, err := format.ParseFrame(b)
		if b == nil {
			err = errors.New("truncated frame")
		} else if err == nil && (h.Stream != t.stream.ID || !h.IsEntry() || h.Index != p.Last+1) {
			err = errors.New("unexpected frame")
		}
		if err != nil {
			rc.invalidFrame(t, b, format.Corrupt(t.name, c.Pos, err))
			break
		}
		t.stream.AddEntry(&h, data, format.Location{Kind: format.InSegment, File: p.File, Pos: c.Pos})
		t.Checksum = crc32.Update(t.Checksum, format.Castagnoli, b)
		c.Skip(len(b))
	}
	return nil
}

// endSegment closes a stream's open segment. recordFindings logs that.
func (rc *recovery) endSegment(s *index.Stream) {
	p := s.OpenSegment(false)
	p.Flags &^= format.PartOpen
	rc.ends = append(rc.ends, segmentEnd{s.ID, *p})
}

// invalidHeader handles an open segment that cannot be opened. If it has only lost its unflushed header, it stays open.
func (rc *recovery) invalidHeader(s *index.Stream, p *format.Part, d *format.CorruptionError) {
	flushed := p.End > p.Pos || rc.report.Clean
	switch {
	case !flushed && (d.Err == io.ErrUnexpectedEOF || d.Err == format.ErrBlankHeader):
		rc.tails = append(rc.tails, fileTail{name: d.File, stream: s, segment: format.FileID{Kind: format.InSegment, Number: p.File},
			headerLost: true, truncate: d.Err == format.ErrBlankHeader})
		return
	case flushed || rc.report.SameBoot:
		rc.markCorrupt(d, s.ID)
	default:
		rc.Dir.WarnCorrupt(format.Corrupt(d.File, d.Offset, fmt.Errorf("segment was never flushed: %w", d.Err)))
	}
	rc.endSegment(s)
}

// invalidFrame handles the frame b that ends a tail, which is nil if it is incomplete. Missing bytes and holes are
// normal after an unclean stop. Anything else is corruption.
func (rc *recovery) invalidFrame(t *fileTail, b []byte, d *format.CorruptionError) {
	unwritten := b == nil || format.HasHole(b[:format.HeaderBytes], d.Offset) ||
		format.HasHole(b[format.HeaderBytes:], d.Offset+format.HeaderBytes)
	if rc.report.Clean || rc.report.SameBoot && !unwritten {
		rc.markCorrupt(d, t.stream.ID)
		rc.endSegment(t.stream)
		return
	}
	t.truncate = true
	if !unwritten {
		rc.Dir.WarnCorrupt(format.Corrupt(d.File, d.Offset, fmt.Errorf("truncated the unflushed end of the segment: %w", d.Err)))
	}
}

// mayBeTruncated reports whether a stream may have lost completed writes. Recovery must call it before it closes a segment.
// Only an open segment can have unflushed entries, but an earlier process that never registered may have closed it.
// Such a process logs no idle marks.
func (rc *recovery) mayBeTruncated(s *index.Stream) bool {
	if !rc.report.Owes || s.MarkedIdle {
		return false
	}
	return s.OpenSegment(false) != nil || rc.Identity.EarlierUnclean() && s.Path == core.FlushLazy
}
