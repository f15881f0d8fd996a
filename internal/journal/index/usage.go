package index

import (
	"cmp"
	"slices"

	"trine/internal/core"
)

// Count returns how many streams exist, and how many of them are corrupt.
func (idx *Index) Count() (streams, corrupt int) {
	idx.Scan(func(s *Stream) {
		if s.Removed || !s.Stored {
			return
		}
		streams++
		if s.Problem() != "" {
			corrupt++
		}
	})
	return streams, corrupt
}

// Bytes returns the size of a stream on the disk.
func (idx *Index) Bytes(id core.StreamID) int64 {
	idx.Lock()
	defer idx.Unlock()
	if s := idx.streams[id]; s != nil {
		return s.bytes()
	}
	return 0
}

// BytesFrom returns how much of a stream's data has offsets at or above from. The estimate assumes that the records
// in the part that contains the offset have equal sizes. The lower bound omits that part.
func (idx *Index) BytesFrom(id core.StreamID, from core.Offset) (estimate, atLeast int64) {
	idx.Lock()
	defer idx.Unlock()
	s := idx.streams[id]
	if s == nil {
		return 0, 0
	}
	for i := len(s.Parts) - 1; i >= 0 && s.Parts[i].Next > from; i-- {
		p := &s.Parts[i]
		if p.Base < from {
			return atLeast + int64(float64(p.Bytes())*float64(p.Next-from)/float64(p.Next-p.Base)), atLeast
		}
		atLeast += p.Bytes()
	}
	return atLeast, atLeast
}

// Usage returns the size of one stream, or of all if id is 0, in the order of their IDs. It omits empty streams.
func (idx *Index) Usage(id core.StreamID) []core.StreamUsage {
	var sizes []core.StreamUsage
	add := func(s *Stream) {
		size := core.StreamUsage{Stream: s.ID, Bytes: s.bytes()}
		for i := range s.CatchUp {
			size.Fetched += s.CatchUp[i].Bytes()
		}
		if size.Bytes+size.Fetched > 0 {
			sizes = append(sizes, size)
		}
	}
	idx.Lock()
	if s := idx.streams[id]; s != nil {
		add(s)
	} else if id == 0 {
		for _, s := range idx.streams {
			add(s)
		}
	}
	idx.Unlock()
	slices.SortFunc(sizes, func(a, b core.StreamUsage) int { return cmp.Compare(a.Stream, b.Stream) })
	return sizes
}

// CompactedOffset returns the offset below which compaction has left no record of an aborted transaction.
func (idx *Index) CompactedOffset(id core.StreamID) (o core.Offset) {
	idx.Lock()
	defer idx.Unlock()
	s := idx.streams[id]
	if s == nil {
		return 0
	}
	for i := range s.Parts {
		if p := &s.Parts[i]; p.Last > s.Compacted {
			return p.Base
		}
		o = s.Parts[i].Next
	}
	return o
}
