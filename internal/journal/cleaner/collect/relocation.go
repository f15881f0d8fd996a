package collect

import (
	"slices"

	"trine/internal/core"
	"trine/internal/journal/cleaner/rewrite"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/kept"
)

// Relocate rewrites one span of a sparse file as a segment, and reports whether it has found one. A file waits while other
// spans keep leaving it, because the rest may follow.
func (c *Collector) Relocate(now core.Stamp) (bool, error) {
	for len(c.relocation.sections) > 0 || c.nextSparseFile(now) {
		section := &c.relocation.sections[0]
		c.relocation.sections = c.relocation.sections[1:]
		s, old, k := c.partsToRewrite(section, c.relocation.gen)
		if len(old) == 0 {
			continue
		}
		err := c.rewriter.Rewrite(s, old, 0, func(h *format.Header, data []byte) ([]byte, error) {
			if !k.Needs(h) {
				return nil, nil
			}
			return k.Shrink(h, data), nil
		})
		if err == rewrite.ErrUnreadable {
			err = nil
		}
		return true, err
	}
	return false, nil
}

// relocation is the sparse file whose spans are being rewritten.
type relocation struct {
	gen      uint64
	sections []kept.Section // that remain
}

// nextSparseFile begins the relocation of another file, and reports whether one is due. A file gets one attempt. If
// a span stays in it, holes free the rest.
func (c *Collector) nextSparseFile(now core.Stamp) bool {
	c.sparse = slices.DeleteFunc(c.sparse, func(gen uint64) bool { return c.known[gen] == nil })
	i := slices.IndexFunc(c.sparse, func(gen uint64) bool { return now-c.known[gen].changedAt >= QuietMs })
	if i < 0 || c.dir.NearlyFull() {
		return false
	}
	gen := c.sparse[i]
	c.sparse, c.relocation = slices.Delete(c.sparse, i, i+1), relocation{gen: gen}
	c.known[gen].sparse, c.known[gen].relocated = false, true
	t, err := c.store.Open(gen)
	if err != nil {
		return false // the next examination reports it
	}
	defer t.Close()
	c.relocation.sections, err = t.Sections()
	return err == nil && len(c.relocation.sections) > 0
}

// partsToRewrite returns the span of a section, after the preceding small segments and spans. Merging those keeps the number
// of segments low if a slow stream is relocated again and again. It returns nil if the span is gone or cannot be rewritten.
func (c *Collector) partsToRewrite(section *kept.Section, gen uint64) (*index.Stream, []format.Part, index.Liveness) {
	c.index.Lock()
	defer c.index.Unlock()
	s := c.index.GetLocked(section.Stream)
	if s == nil || s.Corruption != "" {
		return nil, nil, index.Liveness{}
	}
	last := slices.IndexFunc(s.Parts, func(p format.Part) bool { return p.First == section.Span && p.Covers(gen) })
	if last < 0 {
		return nil, nil, index.Liveness{}
	}
	first, bytes := last, s.Parts[last].Bytes()
	for ; first > 0; first-- {
		p := &s.Parts[first-1]
		if !p.IsReplaceable() || p.Bytes() > 2*bytes || bytes+p.Bytes() > c.index.SegmentBytesLocked(s) || p.Last <= s.Compacted ||
			format.ExceedsSpan(p.FirstTime, s.Parts[last].MaxTime, c.index.SegmentAgeLocked(s)) {
			break
		}
		bytes += p.Bytes()
	}
	return s, slices.Clone(s.Parts[first : last+1]), s.Liveness()
}
