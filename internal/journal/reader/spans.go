package reader

import (
	"slices"

	"trine/internal/core"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/kept"
)

const (
	// prefetchBlockBytes is the unit in which kept files are read from the disk. A cloud volume reads that much in about the
	// time that it charges for any request, and the neighboring extents are often read next, by other consumers.
	prefetchBlockBytes = 64 << 10

	// loadSectionsMax is the number of kept files from which one load reads, unless they yield very little.
	// The consumers of a wide topic thus stay in the
	// same few files, which remain in the page cache until each partition has had its turn.
	loadSectionsMax = 2
)

// rangeFunc receives a byte range of a file that has entries of one stream.
type rangeFunc func(h *filecache.Handle, p *format.Part) (more bool, err error)

// eachRange passes a part to visit, or if it is a span, its extents for which passed is false. h is the part's pinned file.
func (c *cursor) eachRange(h *filecache.Handle, p *format.Part, passed func(*format.Part) bool, visit rangeFunc) error {
	if !p.IsSpan() {
		_, err := visit(h, p)
		return err
	}
	return c.rd.kept.Walk(kept.Walk{Stream: c.stream, Span: p, Passed: passed, Skips: c.skips,
		Visit: func(t *kept.Table, section *kept.Section) (bool, error) {
			extents, err := t.Extents(section)
			if c.skips(err) {
				return true, nil
			}
			if err != nil {
				return false, err
			}
			extents = slices.DeleteFunc(extents, func(x format.Part) bool { return x.First > p.Last || passed(&x) })
			if n := len(extents); n > 0 && extents[n-1].Last > p.Last {
				extents[n-1].Last = p.Last
			}
			return c.visitExtents(t, joinAdjacent(extents), visit)
		}})
}

// visitExtents passes the extents of one section to visit, and prefetches those that the read is likely to reach.
func (c *cursor) visitExtents(t *kept.Table, extents []format.Part, visit rangeFunc) (more bool, err error) {
	if c.bytes >= ReadBytesMin/2 && c.sections >= loadSectionsMax {
		c.full = true
		return false, nil
	}
	c.sections++
	prefetched := 0
	for i := range extents {
		if i == prefetched {
			prefetched += c.prefetch(t, extents[i:])
		}
		if more, err := visit(t.Handle, &extents[i]); err != nil || !more {
			return false, err
		}
	}
	return true, nil
}

// joinAdjacent merges the extents that can be read with one system call.
func joinAdjacent(extents []format.Part) []format.Part {
	joined := extents[:0]
	for _, x := range extents {
		n := len(joined)
		if n == 0 || joined[n-1].End != x.Pos || joined[n-1].Last+1 != x.First {
			joined = append(joined, x)
			continue
		}
		last := &joined[n-1]
		last.End, last.Last, last.Next, last.MaxTime = x.End, x.Last, x.Next, max(last.MaxTime, x.MaxTime)
	}
	return joined
}

// prefetch starts the disk reads for the leading extents in parallel. It returns their number, which is at least 1.
func (c *cursor) prefetch(t *kept.Table, extents []format.Part) (n int) {
	left := int64(ReadBytesMax)
	if c.bytesMax > 0 {
		left = c.chunk()
	}
	var from, to int64
	for ; n < len(extents) && left > 0; n++ {
		x := &extents[n]
		start, end := x.Pos/prefetchBlockBytes*prefetchBlockBytes, min(x.End, x.Pos+left)
		if start > to {
			t.File.Prefetch(from, to-from)
			from = start
		}
		to, left = (end+prefetchBlockBytes-1)/prefetchBlockBytes*prefetchBlockBytes, left-x.Bytes()
	}
	t.File.Prefetch(from, to-from)
	return n
}

// extentsAround pins the kept file that has an offset of a span, and returns the extents of its section. It returns nil if that
// cannot be read.
func (rd *Reader) extentsAround(id core.StreamID, span *format.Part, o core.Offset) (h *filecache.Handle, extents []format.Part) {
	// The caller loads the batch instead, which reports the error.
	_ = rd.kept.Walk(kept.Walk{Stream: id, Span: span, Passed: func(p *format.Part) bool { return p.Next <= o },
		Visit: func(t *kept.Table, section *kept.Section) (more bool, err error) {
			extents, err = t.Extents(section)
			if err == nil {
				h = rd.files.Pin(format.InKept, t.Gen())
			}
			return false, err
		}})
	return h, extents
}

// CheckSpan returns an error if a section of a span cannot be found. It reads no entries.
func (rd *Reader) CheckSpan(id core.StreamID, span *format.Part) error {
	return rd.kept.Walk(kept.Walk{Stream: id, Span: span, Passed: nonePassed,
		Visit: func(*kept.Table, *kept.Section) (bool, error) { return true, nil }})
}

func nonePassed(*format.Part) bool { return false }
