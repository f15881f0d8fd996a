package writer

import (
	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
)

// An unsynced write waits for the disk if it must close a full segment, or if its stream is written faster than the disk
// allows. The caller can pass such writes to a second writer, so that the writes of other streams do not wait with them.

// sizeSteps is the number of sizes, between the default and seven eighths of it, at which streams close their segments.
// Otherwise, the evenly loaded partitions of a topic would all close them at the same moment.
const sizeSteps = 61

// SlowStreams returns the streams for which one of the writes would wait for the disk. It may repeat a stream.
func (set *Set) SlowStreams(ws []core.Write) (slow []core.StreamID) {
	mayHold := set.dir.Volume.MayHold()
	set.index.Lock()
	defer set.index.Unlock()
	for i := range ws {
		s := set.index.GetLocked(ws[i].Stream)
		if s == nil || len(ws[i].Entries) == 0 || ws[i].Fill {
			continue
		}
		p, roll := set.openSegmentLocked(s, false)
		if p.Kind != 0 && (roll || mayHold && set.dir.Volume.Congested(set.segmentName(p.File))) {
			slow = append(slow, s.ID)
		}
	}
	return slow
}

// openSegmentLocked is like index.Index.OpenSegmentLocked, but varies the default size of segments by stream.
func (set *Set) openSegmentLocked(s *index.Stream, catchUp bool) (p format.Part, roll bool) {
	p, roll = set.index.OpenSegmentLocked(s, catchUp)
	if set.dir.Volume != nil && (s.Retention == nil || s.Retention.SegmentBytes == 0) {
		size := set.index.SegmentBytesLocked(s)
		step := int64(uint64(s.ID) * 37 % sizeSteps) // consecutive IDs get distant steps
		roll = roll || p.Bytes() >= size-size/8*step/sizeSteps
	}
	return p, roll
}

// awaitRoom waits until the open segments that the writes append to are not congested.
func (set *Set) awaitRoom(ws []core.Write) {
	if set.dir.Volume.MayHold() {
		set.dir.Volume.AwaitRoom(set.segmentNames(ws, false))
	}
}

// segmentNames returns the paths of the open segments to which the writes append regular or catch-up entries.
func (set *Set) segmentNames(ws []core.Write, catchUp bool) (names []string) {
	set.index.Lock()
	defer set.index.Unlock()
	for i := range ws {
		s := set.index.GetLocked(ws[i].Stream)
		if s == nil || len(ws[i].Entries) == 0 || ws[i].Fill != catchUp {
			continue
		}
		if p := s.OpenSegment(catchUp); p != nil {
			names = append(names, set.segmentName(p.File))
		}
	}
	return names
}

func (set *Set) segmentName(number uint64) string {
	return set.dir.FileName(format.FileID{Kind: format.InSegment, Number: number})
}
