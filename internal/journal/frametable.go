package journal

import (
	"slices"
	"sort"

	"trine/internal/core"
)

const (
	// tableFramesMax limits the frames in all tables to 4 MiB, which describe 512 MiB in batches of 16 KiB.
	tableFramesMax = 32 << 10
	// tableFrameBytesMin is the average size of a segment's frames below which they are not recorded.
	tableFrameBytesMin = 4 << 10
)

// verifiedFrame is all that a load needs to know about a frame in order to return its data without reading it.
type verifiedFrame struct {
	Head
	pos    int64
	header [BatchHeader]byte // the start of its data
}

func (f *verifiedFrame) end() int64 { return f.pos + f.Size() }

// frameTables records the frames that loads with core.Load.Map have verified in the current round (see sound.go).
// Journal.mu guards it.
type frameTables struct {
	bySegment map[uint64][]verifiedFrame // sorted by position
	order     []uint64                   // the segments, oldest table first
	frames    int                        // in all tables
}

// mappable reports whether a load may take a part's batches from a mapping.
func mappable(l *core.Load, p *part) bool {
	return l.Map && l.Lent != nil && p.kind == inSegment && p.bytes() >= tableFrameBytesMin*int64(p.last-p.first+1)
}

// recordFrame adds the current frame to those that keepFrames will enter in the segment's table.
func (r *reader) recordFrame(h *Head, data []byte) {
	if h.Kind == uint8(core.EntryBatch) && len(data) < BatchHeader {
		return
	}
	if r.verified == nil {
		r.verified = make([]verifiedFrame, 0, cap(r.es))
	}
	r.verified = append(r.verified, verifiedFrame{Head: *h, pos: r.next.pos})
	copy(r.verified[len(r.verified)-1].header[:], data)
}

// keepFrames updates a segment's table after a part of it was read with the result err.
func (r *reader) keepFrames(p *part, err error) {
	if p.kind != inSegment || err == nil && len(r.verified) == 0 {
		return
	}
	r.j.mu.Lock()
	defer r.j.mu.Unlock()
	if err != nil {
		r.j.tables.remove(p.file)
	} else if r.sound.round == r.j.soundRound {
		r.j.tables.add(p.file, r.verified)
	}
	r.verified = r.verified[:0]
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
func (t *frameTables) find(p *part, from core.Offset, bytesMax int) []verifiedFrame {
	table := t.bySegment[p.file]
	table = table[searchFrames(table, p.pos):searchFrames(table, p.end)]
	table = table[sort.Search(len(table), func(i int) bool { return table[i].Next() > from }):]
	if len(table) == 0 || table[0].Kind != uint8(core.EntryBatch) || table[0].Base > from {
		return nil
	}
	n := 0
	for bytes := 0; n < len(table) && table[n].Index <= p.last; n++ { // a truncation lowers only p.last
		bytes += int(table[n].Length) + core.EntryOverhead
		if n > 0 && (bytes > bytesMax || table[n].pos != table[n-1].end()) {
			break
		}
	}
	return slices.Clone(table[:n])
}
