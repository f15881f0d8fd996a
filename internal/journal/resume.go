package journal

import (
	"slices"

	"trine/internal/core"
)

// A consumer reads a segment in order, so most loads continue where an earlier one has stopped. Such a load needs no
// sparse index, which takes an additional pass over the segment to build, and reads no frames before its first entry.

// resumePointsMax is the number of consumers that can read one segment in this way at the same time.
const resumePointsMax = 16

// start returns the position in a segment at which a load begins to read. exact reports whether the first entry that
// it wants is at that position. Otherwise, the entry is about markSpacing bytes later at most.
func (j *Journal) start(h *handle, p *part, l *core.Load, from core.Offset) (pos int64, exact bool, err error) {
	if l.ByIndex && l.Index <= p.first || !l.ByIndex && from <= p.base {
		return p.pos, true, nil
	}
	if pos, ok := h.takeResumePoint(p, l, from); ok {
		return pos, true, nil
	}
	if p.bytes() < indexBytesMin {
		return p.pos, false, nil
	}
	pos, err = j.seek(h, p, l, from)
	return pos, false, err
}

// takeResumePoint returns the position of a load's first entry, if an earlier load has stopped there. It removes the
// point, so that each consumer occupies only one.
func (h *handle) takeResumePoint(p *part, l *core.Load, from core.Offset) (pos int64, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, m := range h.resume {
		inPart := m.pos >= p.pos && m.pos < p.end && m.index <= p.last // a truncation lowers only p.last
		if inPart && (l.ByIndex && m.index == l.Index || !l.ByIndex && m.base == from) {
			h.resume = slices.Delete(h.resume, i, i+1)
			return m.pos, true
		}
	}
	return 0, false
}

// saveResumePoint records the first frame that a load has not returned.
func (h *handle) saveResumePoint(m mark) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.resume) == resumePointsMax {
		h.resume = slices.Delete(h.resume, 0, 1)
	}
	h.resume = append(h.resume, m)
}
