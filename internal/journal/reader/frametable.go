package reader

import (
	"slices"
	"sort"

	"trine/internal/core"
	"trine/internal/journal/format"
)

const (
	// tableFramesMax limits the frames in all tables to 4 MiB, which describe 512 MiB in batches of 16 KiB.
	tableFramesMax = 32 << 10
	// tableFrameBytesMin is the average size of a segment's frames below which they are not recorded.
	tableFrameBytesMin = 4 << 10
)

// verifiedFrame is all that a load needs to know about a frame in order to return its data without reading it.
type verifiedFrame struct {
	format.Header
	pos    int64
	header [format.BatchHeaderBytes]byte // the start of its data
}

func (f *verifiedFrame) end() int64 { return f.pos + f.Size() }

// frameTables records the frames that loads with core.Load.Map have verified in the current period. Reader.tablesMu guards
// it.
type frameTables struct {
	bySegment map[uint64][]verifiedFrame // sorted by position
	order     []uint64                   // the segments, oldest table first
	frames    int                        // in all tables
}

// mappable reports whether a load may take a part's batches from a mapping.
func mappable(l *core.Load, p *format.Part) bool {
	return l.Map && l.Lent != nil && p.Kind == format.InSegment && p.Bytes() >= tableFrameBytesMin*int64(p.Last-p.First+1)
}

// recordFrame adds the current frame to those that keepFrames will enter in the segment's table.
func (c *cursor) recordFrame(h *format.Header, data []byte) {
	if h.Kind == uint8(core.EntryBatch) && len(data) < format.BatchHeaderBytes {
		return
	}
	if c.verified == nil {
		c.verified = make([]verifiedFrame, 0, cap(c.entries))
	}
	c.verified = append(c.verified, verifiedFrame{Header: *h, pos: c.next.pos})
	copy(c.verified[len(c.verified)-1].header[:], data)
}

// keepFrames updates a segment's table after a part of it was read with the result err.
func (c *cursor) keepFrames(p *format.Part, err error) {
	if p.Kind != format.InSegment || err == nil && len(c.verified) == 0 {
		return
	}
	c.rd.tablesMu.Lock()
	defer c.rd.tablesMu.Unlock()
	if err != nil {
		c.rd.tables.remove(p.File)
	} else if c.checked.period == c.rd.period {
		c.rd.tables.add(p.File, c.verified)
	}
	c.verified = c.verified[:0]
}

func (t *frameTables) add(segment uint64, frames []verifiedFrame) {
	table, known := t.bySegment[segment]
	if t.bySegment == nil {
		t.bySegment = map[uint64][]verifiedFrame{}
	}
	if !known {
		t.order = append(t.order, segment)
	}
	from, to := searchFrames(table, frames[0].pos), searchFrames(table, frames[len(frames)-1].end())
	t.bySegment[segment] = slices.Replace(table, from, to, frames...)
	for t.frames += len(frames) - (to - from); t.frames > tableFramesMax; {
		t.remove(t.order[0])
	}
}

func (t *frameTables) remove(segment uint64) {
	t.frames -= len(t.bySegment[segment])
	delete(t.bySegment, segment)
	t.order = slices.DeleteFunc(t.order, func(n uint64) bool { return n == segment })
}

// searchFrames returns the index of the first frame that ends after pos.
func searchFrames(frames []verifiedFrame, pos int64) int {
	return sort.Search(len(frames), func(i int) bool { return frames[i].end() > pos })
}

// find returns a copy of a part's consecutive frames, starting with the batch that contains an offset. They fit into
// bytesMax, unless there is only one.
func (t *frameTables) find(p *format.Part, from core.Offset, bytesMax int) []verifiedFrame {
	table := t.bySegment[p.File]
	table = table[searchFrames(table, p.Pos):searchFrames(table, p.End)]
	table = table[sort.Search(len(table), func(i int) bool { return table[i].Next() > from }):]
	if len(table) == 0 || table[0].Kind != uint8(core.EntryBatch) || table[0].Base > from {
		return nil
	}
	n := 0
	for bytes := 0; n < len(table) && table[n].Index <= p.Last; n++ { // a truncation lowers only p.Last
		bytes += int(table[n].Length) + core.EntryOverhead
		if n > 0 && (bytes > bytesMax || table[n].pos != table[n-1].end()) {
			break
		}
	}
	return slices.Clone(table[:n])
}
