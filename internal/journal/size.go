package journal

import (
	"cmp"
	"slices"

	"trine/internal/core"
)

// Usage returns the size of one stream, or of all if id is 0, and the free space at which Cramped begins to report
// true. It does not access the disk.
func (j *Journal) Usage(id core.StreamID) core.DiskUsage {
	u := core.DiskUsage{Reserved: j.lowSpace()}
	add := func(s *stream) {
		size := core.StreamUsage{Stream: s.id, Bytes: s.bytes()}
		for i := range s.fill {
			size.Fetched += s.fill[i].bytes()
		}
		if size.Bytes+size.Fetched > 0 {
			u.Streams = append(u.Streams, size)
		}
	}
	j.mu.Lock()
	if s := j.streams[id]; s != nil {
		add(s)
	} else if id == 0 {
		for _, s := range j.streams {
			add(s)
		}
	}
	j.mu.Unlock()
	slices.SortFunc(u.Streams, func(a, b core.StreamUsage) int { return cmp.Compare(a.Stream, b.Stream) })
	return u
}

func (j *Journal) lowSpace() int64 { return j.opt.ReserveBytes + j.opt.ReserveBytes/2 }

// BytesFrom returns how much of a stream's data has offsets at or above from. The estimate assumes that the records
// in the part that contains the offset have equal sizes. The lower bound omits that part.
func (j *Journal) BytesFrom(id core.StreamID, from core.Offset) (estimate, atLeast int64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	s := j.streams[id]
	if s == nil {
		return 0, 0
	}
	for i := len(s.parts) - 1; i >= 0 && s.parts[i].next > from; i-- {
		p := &s.parts[i]
		if p.base < from {
			return atLeast + int64(float64(p.bytes())*float64(p.next-from)/float64(p.next-p.base)), atLeast
		}
		atLeast += p.bytes()
	}
	return atLeast, atLeast
}
