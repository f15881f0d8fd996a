package format

import (
	"slices"
	"sort"

	"trine/internal/core"
)

const (
	PartOpen        = 1  // a segment that the unsynced path appends to
	PartGaps        = 2  // its indexes may have gaps
	PartInterleaved = 4  // other frames are between its entries
	PartTruncated   = 8  // truncated entries follow in the file, so it cannot be extended
	PartCatchUp     = 16 // its frames have FlagCatchUp
)

// Part is a byte range of a file that contains a stream's entries First to Last, in order. Readers skip other frames in
// it.
//
// A part of the kind InKept is a span: its entries are spread over the kept files from File to LastFile, whose tables
// locate them (see package kept). Only the difference between its End and Pos is meaningful.
type Part struct {
	Kind        FileKind
	Flags       uint8
	LaterFiles  uint32 // of a span: the generation of its last file minus File
	File        uint64
	Pos, End    int64
	First, Last core.Index
	Base, Next  core.Offset
	MaxTime     core.Stamp  // the highest timestamp, or -1
	FirstTime   core.Stamp  // of its first batch
	LiveOffsets core.Offset // live offsets when it was last rewritten; 0 means all
}

// Bytes returns the size of the byte range.
func (p *Part) Bytes() int64 { return p.End - p.Pos }

// IsSpan reports whether the part is a span.
func (p *Part) IsSpan() bool { return p.Kind == InKept }

// LastFile returns the generation of a span's last file.
func (p *Part) LastFile() uint64 { return p.File + uint64(p.LaterFiles) }

// Covers reports whether the part is a span that can have entries in the kept file of a generation.
func (p *Part) Covers(gen uint64) bool { return p.IsSpan() && p.File <= gen && gen <= p.LastFile() }

// IsReplaceable reports whether the part is a closed segment or a span. The cleaner removes and rewrites both in the same way.
func (p *Part) IsReplaceable() bool {
	return p.IsSpan() || p.Kind == InSegment && p.Flags&PartOpen == 0
}

// spanKeyBit distinguishes the keys of spans from the numbers of segments.
const spanKeyBit = 1 << 63

// Key identifies a segment or a span among the parts of its stream. It is 0 for other parts.
func (p *Part) Key() uint64 {
	switch p.Kind {
	case InSegment:
		return p.File
	case InKept:
		return spanKeyBit | uint64(p.First)
	}
	return 0
}

// ContainsRecord reports whether both the offset and the bytes of a record are within the part.
func (p *Part) ContainsRecord(r core.StoredRecord) bool {
	return p.Base <= r.Offset && r.Offset < p.Next && p.Pos <= r.Position && r.End() <= p.End
}

// OlderThan reports whether the part has records, and the first is at least age milliseconds old.
// A record without a timestamp counts as written in 1970.
func (p *Part) OlderThan(age int64, now core.Stamp) bool {
	return p.Next > p.Base && int64(now-p.FirstTime) >= age
}

// FutureMs is how far a timestamp must be in the future to count as the result of a wrong clock.
const FutureMs = 24 * 3_600_000

// HasUsableTime reports whether the part's timestamps show its age.
func (p *Part) HasUsableTime(now core.Now) bool {
	return p.MaxTime >= 0 && p.MaxTime <= now.Wall+FutureMs
}

// ExceedsSpan reports whether a record with the timestamp to is too much younger than one with the
// timestamp from to share a part with it, given the stream's segment age.
func ExceedsSpan(from, to core.Stamp, age int64) bool {
	return from >= 0 && int64(to-from) > max(age, core.MinSegmentSpanMs)
}

// AddEntry extends the last part with an entry if possible, and otherwise appends a part. In the log, keep limits the time
// that a part spans, because retention deletes whole parts.
func AddEntry(ps *[]Part, h *Header, data []byte, at Location, keep *core.Keep) {
	stamp, end := MaxTimestamp(h, data), at.Pos+h.Size()
	if n := len(*ps); n > 0 {
		p := &(*ps)[n-1]
		if p.accepts(h, at) && (p.Kind != InLog || keep == nil || !ExceedsSpan(p.FirstTime, stamp, keep.SegmentAgeMs())) {
			if at.Pos != p.End {
				p.Flags |= PartInterleaved
			}
			if h.Index != p.Last+1 {
				p.Flags |= PartGaps
			}
			p.End, p.Last, p.Next, p.MaxTime = end, h.Index, h.Next(), max(p.MaxTime, stamp)
			if p.FirstTime < 0 {
				p.FirstTime = stamp
			}
			return
		}
	}
	p := Part{Kind: at.Kind, File: at.File, Pos: at.Pos, End: end, First: h.Index,
		Last: h.Index, Base: h.Base, Next: h.Next(), MaxTime: stamp, FirstTime: stamp}
	if h.Flags&FlagCatchUp != 0 {
		p.Flags |= PartCatchUp
	}
	*ps = append(*ps, p)
}

// JoinBytesMax limits the size of a part in the log, and thus what a reader skips to find an entry.
const JoinBytesMax = 64 << 10

// accepts reports whether an entry can extend the part: it must follow in the same file, after a small gap at most.
func (p *Part) accepts(h *Header, at Location) bool {
	if (h.Flags&FlagCatchUp != 0) != (p.Flags&PartCatchUp != 0) {
		return false
	}
	if p.Flags&PartTruncated != 0 || p.Kind != at.Kind || p.File != at.File {
		return false
	}
	if h.Index <= p.Last || at.Pos < p.End {
		return false
	}
	if p.Kind != InLog {
		return at.Pos == p.End
	}
	return at.Pos-p.End <= p.Bytes()/2 && at.Pos+h.Size()-p.Pos <= JoinBytesMax
}

// Extend adds an entry that was copied to the end of the part. The part may be zero.
func (p *Part) Extend(h *Header, data []byte, at Location) {
	ps := []Part{*p}
	if p.Kind == 0 {
		ps = ps[:0]
	}
	gaps := len(ps) > 0 && h.Index != p.Last+1
	core.Assert(len(ps) == 0 || at.Pos == p.End, "copied entries are not contiguous")
	AddEntry(&ps, h, data, at, nil)
	*p = ps[len(ps)-1]
	if gaps {
		p.Flags |= PartGaps
	}
}

// TruncateParts removes the entries from an index on, and also returns the parts that were removed entirely.
func TruncateParts(ps []Part, from core.Index) (left, removed []Part) {
	i := sort.Search(len(ps), func(i int) bool { return ps[i].Last >= from })
	if i == len(ps) {
		return ps, nil
	}
	if ps[i].First < from {
		ps[i].Last = from - 1
		ps[i].Flags &^= PartOpen
		ps[i].Flags |= PartTruncated
		i++
	}
	removed = slices.Clone(ps[i:])
	return slices.Delete(ps, i, len(ps)), removed
}

// LimitTruncatedPart ends the offsets of the last part at base, if that part was truncated. A truncation does not always
// know the offset, but the next entry does.
func LimitTruncatedPart(ps []Part, base core.Offset) {
	if n := len(ps); n > 0 && ps[n-1].Flags&PartTruncated != 0 {
		ps[n-1].Next = min(ps[n-1].Next, base)
	}
}

// SegmentNumbers returns the file numbers of the parts that are segments.
func SegmentNumbers(ps []Part) []uint64 {
	var ns []uint64
	for i := range ps {
		if ps[i].Kind == InSegment {
			ns = append(ns, ps[i].File)
		}
	}
	return ns
}
