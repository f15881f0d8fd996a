package journal

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
)

// openSegments reads what a stream's open segments hold beyond what is known to be
// flushed, and ends them there.
func (rc *recovery) openSegments(s *stream) error {
	s.truncated = rc.mayBeTruncated(s)
	if p := s.open(false); p != nil {
		d := *p
		s.durable = &d
		rc.wait(s)
		if err := rc.extend(s, p); err != nil {
			return err
		}
	}
	if len(s.fill) > 0 { // nobody knows how far it came: it begins again
		s.fill = nil
		rc.unfilled = append(rc.unfilled, s.id)
	}
	s.trim(rc.gone)
	if n := len(s.parts); n > 0 {
		s.last = max(s.last, s.parts[n-1].last)
	}
	return rc.measure(s)
}

// measure looks whether the stream's closed segments are as long as they were when flushed.
func (rc *recovery) measure(s *stream) error {
	for i := range s.parts {
		p := &s.parts[i]
		if p.kind != inSegment || p.flags&partOpen != 0 || p.end == p.pos {
			continue
		}
		name, size := rc.fileName(fileKey{inSegment, p.file}), int64(0)
		f, err := rc.fs.Open(name)
		if err == nil {
			size, err = f.Size()
			f.Close()
		}
		switch {
		case errors.Is(err, fs.ErrNotExist):
			rc.blame(&Damage{name, 0, err}, s.id)
		case err != nil:
			return fmt.Errorf("read segment %q: %w", name, err)
		case size < p.end:
			rc.blame(&Damage{name, size, fmt.Errorf("the last %d bytes are missing", p.end-size)}, s.id)
		}
	}
	return nil
}

// extend reads frames behind a part's end as long as they are whole and in order.
func (rc *recovery) extend(s *stream, p *part) error {
	h, f, err := rc.use(p.kind, p.file)
	defer rc.release([]*handle{h})
	var d *Damage
	if errors.As(err, &d) {
		rc.invalidHeader(s, p, d)
		return nil
	}
	if err != nil {
		return err
	}
	size, err := f.Size()
	if err != nil {
		return fmt.Errorf("read segment %q: %w", h.name, err)
	}
	if size < p.end {
		rc.blame(&Damage{h.name, size, fmt.Errorf("the last %d bytes are missing", p.end-size)}, s.id)
		rc.endSegment(s)
		return nil
	}
	t := fileTail{inheritedRange: inheritedRange{from: p.end}, name: h.name, stream: s, segment: h.key}
	if p.end == p.pos { // no flush of the header is recorded either
		t.from, t.checksum = 0, crc32.Checksum(fileHead(segmentMagic, rc.disk, p.file, s.id), Castagnoli)
	}
	rc.frames.reset(f, p.end, size)
	if err := rc.scanFrames(&t, p); err != nil {
		return fmt.Errorf("read segment %q: %w", h.name, err)
	}
	t.to = rc.frames.pos
	if t.to > t.from || t.truncate {
		rc.tails = append(rc.tails, t)
		rc.aging.written(s)
	}
	return nil
}

// scanFrames adds frames to a part and to its tail's checksum, up to the first invalid one.
func (rc *recovery) scanFrames(t *fileTail, p *part) error {
	for c := &rc.frames; c.pos < c.size; {
		b, err := c.peek()
		if err != nil {
			return err
		}
		h, data, err := ParseFrame(b)
		if b == nil {
			err = errors.New("truncated frame")
		} else if err == nil && (h.Stream != t.stream.id || !h.Entry() || h.Index != p.last+1) {
			err = errors.New("unexpected frame")
		}
		if err != nil {
			rc.invalidFrame(t, b, &Damage{t.name, c.pos, err})
			break
		}
		t.stream.entered(&h, data, place{inSegment, p.file, c.pos})
		t.checksum = crc32.Update(t.checksum, Castagnoli, b)
		c.skip(len(b))
	}
	return nil
}

// endSegment closes a stream's open segment during recovery. remember records that in the log.
func (rc *recovery) endSegment(s *stream) {
	p := s.open(false)
	p.flags &^= partOpen
	rc.ends = append(rc.ends, segmentEnd{s.id, *p})
}

// invalidHeader handles an open segment that cannot be opened. If it has only lost its unflushed header, it stays open.
func (rc *recovery) invalidHeader(s *stream, p *part, d *Damage) {
	flushed := p.end > p.pos || rc.report.Clean
	switch {
	case !flushed && (d.Err == io.ErrUnexpectedEOF || d.Err == errBlankHead):
		rc.tails = append(rc.tails, fileTail{name: d.File, stream: s, segment: fileKey{inSegment, p.file},
			headerLost: true, truncate: d.Err == errBlankHead})
		return
	case flushed || rc.report.SameBoot:
		rc.blame(d, s.id)
	default:
		rc.note(&Damage{d.File, d.Offset, fmt.Errorf("segment was never flushed: %w", d.Err)})
	}
	rc.endSegment(s)
}

// invalidFrame handles the frame b that ends a tail, which is nil if it is incomplete. Missing bytes and holes are
// normal after an unclean stop. Anything else is corruption.
func (rc *recovery) invalidFrame(t *fileTail, b []byte, d *Damage) {
	unwritten := b == nil || hasHole(b[:HeadBytes], d.Offset) || hasHole(b[HeadBytes:], d.Offset+HeadBytes)
	if rc.report.Clean || rc.report.SameBoot && !unwritten {
		rc.blame(d, t.stream.id)
		rc.endSegment(t.stream)
		return
	}
	t.truncate = true
	if !unwritten {
		rc.note(&Damage{d.File, d.Offset, fmt.Errorf("truncated the unflushed end of the segment: %w", d.Err)})
	}
}
