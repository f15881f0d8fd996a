package format

import (
	"trine/internal/core"
	"trine/internal/core/varint"
)

// PathIdle is the stored write path of an unsynced stream with an idle mark. Earlier releases take it for a third path,
// so they too log a change of the path, which removes the mark, before they append.
const PathIdle = 2

// partBytesMin is the smallest size of an encoded part: one byte for each field.
const partBytesMin = 12

// EncodePart encodes a part.
func EncodePart(e *varint.Encoder, p *Part) {
	e.Uint(uint64(p.Kind))
	e.Uint(uint64(p.Flags))
	e.Uint(p.File)
	e.Int(p.Pos)
	e.Int(p.End)
	e.Int(int64(p.First))
	e.Int(int64(p.Last - p.First))
	e.Int(int64(p.Base))
	e.Int(int64(p.Next - p.Base))
	e.Int(int64(p.MaxTime))
	e.Int(int64(p.FirstTime))
	e.Int(int64(p.LiveOffsets))
	if p.IsSpan() {
		e.Uint(uint64(p.LaterFiles))
	}
}

// DecodePart decodes a part. It fails d if the part is invalid.
func DecodePart(d *varint.Decoder) Part {
	p := Part{Kind: FileKind(d.Uint()), Flags: uint8(d.Uint()), File: d.Uint(), Pos: d.Int(),
		End: d.Int(), First: core.Index(d.Int())}
	p.Last = p.First + core.Index(d.Int())
	p.Base = core.Offset(d.Int())
	p.Next = p.Base + core.Offset(d.Int())
	p.MaxTime, p.FirstTime = core.Stamp(d.Int()), core.Stamp(d.Int())
	p.LiveOffsets = core.Offset(d.Int())
	if p.IsSpan() {
		p.LaterFiles = uint32(d.Uint())
	}
	if p.Kind < InLog || p.Kind > InKept || p.Pos < 0 || p.End < p.Pos {
		d.Fail("invalid kind or position")
	}
	return p
}

// EncodeParts encodes a list of parts.
func EncodeParts(e *varint.Encoder, ps []Part) {
	e.Uint(uint64(len(ps)))
	for i := range ps {
		EncodePart(e, &ps[i])
	}
}

// DecodeParts decodes a list of parts.
func DecodeParts(d *varint.Decoder) []Part {
	n := d.Count(partBytesMin)
	if n == 0 {
		return nil
	}
	ps := make([]Part, 0, n)
	for i := 0; i < n && !d.Failed(); i++ {
		ps = append(ps, DecodePart(d))
	}
	return ps
}

// SegmentNote returns the data of a note that begins an open segment.
func SegmentNote(number uint64, first core.Index, base core.Offset, catchUp bool) []byte {
	return varint.Of(func(e *varint.Encoder) {
		e.Uint(number)
		e.Int(int64(first))
		e.Int(int64(base))
		e.Bool(catchUp)
	})
}

// FlushedNote returns the data of a note that records a flush up to the end of p. Without PartOpen, it also closes the
// segment.
func FlushedNote(p *Part, catchUp bool) []byte {
	return varint.Of(func(e *varint.Encoder) {
		EncodePart(e, p)
		e.Bool(catchUp)
	})
}

// PartsNote returns the data of a note that replaces segments and spans with p, or removes them if p is zero.
func PartsNote(old []Part, p Part) []byte {
	return varint.Of(func(e *varint.Encoder) {
		e.Uint(uint64(len(old)))
		for i := range old {
			e.Uint(old[i].Key())
		}
		if p.Kind == 0 {
			EncodeParts(e, nil)
			return
		}
		p.Flags |= PartGaps
		EncodeParts(e, []Part{p})
	})
}
