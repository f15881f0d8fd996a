package reader

import (
	"sort"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
)

// FindStamp returns the offset and timestamp of the first untrimmed record at or after a time, or -1. The record may be
// uncommitted.
func (rd *Reader) FindStamp(id core.StreamID, stamp core.Stamp) (o core.Offset, at core.Stamp, err error) {
	return rd.FindStampSkipping(id, stamp, false)
}

// FindStampSkipping is like FindStamp, but can skip corrupt data.
func (rd *Reader) FindStampSkipping(id core.StreamID, stamp core.Stamp, skipCorrupt bool) (o core.Offset,
	at core.Stamp, err error) {
	err = rd.retryIfChanged("find offset by timestamp", id, func() (changed bool, err error) {
		o, at, changed, err = rd.findStamp(&cursor{rd: rd, stream: id, skipCorrupt: skipCorrupt}, stamp)
		return changed, err
	})
	return o, at, err
}

func (rd *Reader) findStamp(c *cursor, stamp core.Stamp) (o core.Offset, at core.Stamp,
	changed bool, err error) {
	id := c.stream
	rd.index.Lock()
	s := rd.index.GetLocked(id)
	if s == nil || s.Removed {
		rd.index.Unlock()
		return -1, -1, false, &core.Error{Op: "find offset by timestamp", Name: format.StreamName(id), Kind: core.NotExist}
	}
	ver, start := s.Version, s.Start
	gaps := newGapCheck(s, c.skipCorrupt)
	gap, hasGap := gaps.firstGap(s)
	var ps []format.Part
	var hs []*filecache.Handle
	for i := range s.Parts {
		if p := &s.Parts[i]; p.MaxTime >= stamp && p.Next > start && len(ps) < loadPartsMax {
			ps = append(ps, *p)
			hs = append(hs, rd.files.Pin(p.Kind, p.File))
		}
	}
	rd.index.Unlock()
	o, at = -1, -1
	passed := func(p *format.Part) bool { return p.MaxTime < stamp || p.Next <= start }
	for i := 0; i < len(ps) && err == nil && o < 0; i++ {
		c.erasable = c.erasable || ps[i].Kind == format.InLog || ps[i].IsSpan()
		err = c.eachRange(hs[i], &ps[i], passed, func(h *filecache.Handle, p *format.Part) (more bool, err error) {
			o, at, err = c.findIn(h, p, stamp, start)
			return o < 0, err
		})
	}
	rd.files.Release(hs...)
	if c.mayHaveSkippedMoved(s, ver) {
		return -1, -1, true, errMoved
	}
	if err == nil && hasGap && (o < 0 || o > gap) {
		o, at, err = -1, -1, gaps.errorAt(gap)
	}
	rd.index.Lock()
	defer rd.index.Unlock()
	return o, at, s.Version != ver, err
}

// findIn searches one part.
func (c *cursor) findIn(h *filecache.Handle, p *format.Part, stamp core.Stamp, start core.Offset) (o core.Offset,
	at core.Stamp, err error) {
	pos := p.Pos
	if p.Kind == format.InSegment && p.Bytes() >= indexBytesMin {
		points, err := c.rd.sparseIndex(h, p, c.stream)
		if c.skips(err) {
			return -1, -1, nil
		}
		if err != nil {
			return -1, -1, err
		}
		i := sort.Search(len(points), func(i int) bool { return points[i].stamp >= stamp })
		if i > 0 {
			pos = points[i-1].pos
		}
	}
	o, at = -1, -1
	err = c.readSkipping(h, p, pos, func(h *format.Header, data []byte) bool {
		e := h.ToEntry(data)
		f, ok := record.FirstAt(&e, stamp, start, h.Next())
		if ok {
			o, at = f.Offset, f.Stamp
		}
		return !ok
	})
	return o, at, err
}
