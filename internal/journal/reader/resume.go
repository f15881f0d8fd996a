package reader

import (
	"slices"

	"trine/internal/core"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
)

// A consumer reads a segment in order, so most loads continue where an earlier one has stopped. Such a load needs no
// sparse index, which takes an additional pass over the segment to build, and reads no frames before its first entry.

// resumePointsMax is the number of consumers that can read one segment in this way at the same time.
const resumePointsMax = 16

// start returns the position in a segment at which a load begins to read. exact reports whether the first entry that it
// wants is at that position. Otherwise, the entry is about IndexSpacing bytes later at most.
func (rd *Reader) start(h *filecache.Handle, p *format.Part, l *core.Load, from core.Offset) (pos int64, exact bool, err error) {
	if l.ByIndex && l.Index <= p.First || !l.ByIndex && from <= p.Base {
		return p.Pos, true, nil
	}
	if pos, ok := hintsOf(h).takeResumePoint(p, l, from); ok {
		return pos, true, nil
	}
	if p.Bytes() < indexBytesMin {
		return p.Pos, false, nil
	}
	pos, err = rd.seek(h, p, l, from)
	return pos, false, err
}

// takeResumePoint returns the position of a load's first entry, if an earlier load has stopped there. It removes the
// point, so that each consumer occupies only one.
func (h *hints) takeResumePoint(p *format.Part, l *core.Load, from core.Offset) (pos int64, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, m := range h.resume {
		inPart := m.pos >= p.Pos && m.pos < p.End && m.index <= p.Last // a truncation lowers only p.Last
		if inPart && (l.ByIndex && m.index == l.Index || !l.ByIndex && m.base == from) {
			h.resume = slices.Delete(h.resume, i, i+1)
			return m.pos, true
		}
	}
	return 0, false
}

// saveResumePoint records the first frame that a load has not returned.
func (h *hints) saveResumePoint(m indexPoint) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.resume) == resumePointsMax {
		h.resume = slices.Delete(h.resume, 0, 1)
	}
	h.resume = append(h.resume, m)
}
