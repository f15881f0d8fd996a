package kept

import (
	"encoding/binary"
	"hash/crc32"

	"trine/internal/core"
	"trine/internal/core/varint"
	"trine/internal/journal/format"
)

// Garbage is the stream ID of the section that lists the frames to which nothing refers.
const Garbage core.StreamID = 0

// Section describes the entries of one span in one file.
type Section struct {
	Stream core.StreamID
	Span   core.Index // the first index of the span
	Prev   uint64     // the generation of the file with the span's previous section, or 0

	First, Last core.Index
	Base, Next  core.Offset
	MaxTime     core.Stamp // the highest timestamp in this section and in the span's earlier ones
	Bytes       int64
	Count       int // of extents

	listPos, listBytes, listChecksum uint32 // of the extents; the position is relative to the table
}

// Range returns a part with the section's indexes, offsets and timestamp.
func (s *Section) Range() *format.Part {
	return &format.Part{First: s.First, Last: s.Last, Base: s.Base, Next: s.Next, MaxTime: s.MaxTime}
}

// sectionBytes is the size of an encoded section. It is fixed, so that one can be read without the others.
const sectionBytes = 92

func (s *Section) appendTo(b []byte) []byte {
	be, start := binary.BigEndian, len(b)
	for _, v := range [...]uint64{uint64(s.Stream), uint64(s.Span), s.Prev, uint64(s.First), uint64(s.Last), uint64(s.Base),
		uint64(s.Next), uint64(s.MaxTime), uint64(s.Bytes)} {
		b = be.AppendUint64(b, v)
	}
	for _, v := range [...]uint32{uint32(s.Count), s.listPos, s.listBytes, s.listChecksum} {
		b = be.AppendUint32(b, v)
	}
	return be.AppendUint32(b, checksum(b[start:]))
}

// decodeSections returns the sections that fill b, and reports whether all are intact.
func decodeSections(b []byte) ([]Section, bool) {
	be := binary.BigEndian
	sections := make([]Section, 0, len(b)/sectionBytes)
	for ; len(b) > 0; b = b[sectionBytes:] {
		if checksum(b[:88]) != be.Uint32(b[88:]) {
			return nil, false
		}
		sections = append(sections, Section{Stream: core.StreamID(be.Uint64(b)), Span: core.Index(be.Uint64(b[8:])),
			Prev: be.Uint64(b[16:]), First: core.Index(be.Uint64(b[24:])), Last: core.Index(be.Uint64(b[32:])),
			Base: core.Offset(be.Uint64(b[40:])), Next: core.Offset(be.Uint64(b[48:])), MaxTime: core.Stamp(be.Uint64(b[56:])),
			Bytes: int64(be.Uint64(b[64:])), Count: int(be.Uint32(b[72:])),
			listPos: be.Uint32(b[76:]), listBytes: be.Uint32(b[80:]), listChecksum: be.Uint32(b[84:])})
	}
	return sections, true
}

// encodeExtents encodes each field as the difference from the previous extent.
func encodeExtents(extents []format.Part) []byte {
	return varint.Of(func(e *varint.Encoder) {
		var prev format.Part
		for _, x := range extents {
			e.Int(x.Pos - prev.End)
			e.Int(x.Bytes())
			e.Int(int64(x.First - prev.Last))
			e.Int(int64(x.Last - x.First))
			e.Int(int64(x.Base - prev.Next))
			e.Int(int64(x.Next - x.Base))
			e.Int(int64(x.MaxTime - prev.MaxTime))
			prev = x
		}
	})
}

// decodeExtents is the inverse of encodeExtents, for count extents of the file of a generation.
func decodeExtents(b []byte, count int, gen uint64) ([]format.Part, error) {
	d, extents := varint.Decode(b), make([]format.Part, count)
	x := format.Part{Kind: format.InKept, File: gen}
	for i := range extents {
		x.Pos = x.End + d.Int()
		x.End = x.Pos + d.Int()
		x.First = x.Last + core.Index(d.Int())
		x.Last = x.First + core.Index(d.Int())
		x.Base = x.Next + core.Offset(d.Int())
		x.Next = x.Base + core.Offset(d.Int())
		x.MaxTime += core.Stamp(d.Int())
		extents[i] = x
	}
	return extents, d.End()
}

func checksum(b []byte) uint32 { return crc32.Checksum(b, format.Castagnoli) }
