package reader

import (
	"sort"
	"sync"

	"trine/internal/core"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
)

// indexPoint is one point of a segment's sparse index: a frame's position, index and offset, and the highest earlier
// timestamp.
type indexPoint struct {
	pos   int64
	index core.Index
	base  core.Offset
	stamp core.Stamp
}

// hints is what earlier reads have learned about a segment. It is dropped when the file leaves the cache.
type hints struct {
	mu       sync.Mutex
	points   []indexPoint // the sparse index
	indexed  int64        // the position up to which it is built
	stamp    core.Stamp   // the highest timestamp before that position
	verified verifiedRange
	resume   []indexPoint // where recent loads have stopped, oldest first
}

func hintsOf(h *filecache.Handle) *hints {
	return h.Attachment(func() any { return new(hints) }).(*hints)
}

// seek returns the position of the last index point at or before a load's first entry.
func (rd *Reader) seek(h *filecache.Handle, p *format.Part, l *core.Load, from core.Offset) (int64, error) {
	points, err := rd.sparseIndex(h, p, l.Stream)
	if err != nil {
		return 0, err
	}
	i := sort.Search(len(points), func(i int) bool {
		if l.ByIndex {
			return points[i].index > l.Index
		}
		return points[i].base > from
	})
	if i == 0 {
		return p.Pos, nil
	}
	return points[i-1].pos, nil
}

// sparseIndex extends a segment's sparse index to the end of a part, and returns it. It skips corrupt frames, which reads
// report.
func (rd *Reader) sparseIndex(file *filecache.Handle, p *format.Part, id core.StreamID) ([]indexPoint, error) {
	f, err := rd.files.Open(file)
	c := cursor{rd: rd, stream: id}
	if err != nil {
		return nil, err
	}
	h := hintsOf(file)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.indexed == 0 {
		h.indexed, h.stamp = p.Pos, -1
	}
	b := make([]byte, min(ReadBytesMax, max(p.End-h.indexed, 0)))
	for h.indexed < p.End {
		b, readErr := readSome(f, b[:min(int64(cap(b)), p.End-h.indexed)], h.indexed)
		at, bad := int64(0), readErr != nil
		for int64(len(b))-at >= format.HeaderBytes {
			hd, err := format.ParseHeader(b[at:])
			if err != nil || hd.Stream != id || hd.Size() > p.End-h.indexed-at {
				bad = true
				break
			}
			if int64(len(b))-at < min(hd.Size(), format.HeaderBytes+format.BatchHeaderBytes) {
				break
			}
			pos := h.indexed + at
			if n := len(h.points); n == 0 || pos >= h.points[n-1].pos+IndexSpacing {
				h.points = append(h.points, indexPoint{pos, hd.Index, hd.Base, h.stamp})
			}
			h.stamp = max(h.stamp,
				format.MaxTimestamp(&hd, b[at+format.HeaderBytes:min(int64(len(b)), at+hd.Size())]))
			at += hd.Size()
		}
		h.indexed += at
		if at > 0 && !bad {
			continue
		}
		next, err := c.frameAfter(f, p, h.indexed)
		if err != nil {
			break // it may be readable the next time
		}
		h.indexed = next
	}
	return h.points, nil
}
