package wal

import (
	"encoding/binary"
	"hash/crc32"

	"trine/internal/core"
	"trine/internal/journal/format"
)

// The layout of log files and of the writes in them.
const (
	fileMagic    = 0x54525746 // TRWF
	WriteMagic   = 0x54525757 // TRWW
	TrailerMagic = 0x54525745 // TRWE

	Version          = 2 // added format.NoteInstallAbove; version 1 is still readable
	FileHeaderBytes  = 56
	SecondHeaderPos  = 2048
	DataStart        = 4096
	WriteHeaderBytes = 64
	TrailerBytes     = 24
)

// putFileHeader writes one copy of a file's header.
func putFileHeader(b []byte, disk core.DiskID, gen, first, before, last uint64) {
	be := binary.BigEndian
	be.PutUint32(b, fileMagic)
	be.PutUint32(b[4:], Version<<24)
	be.PutUint64(b[8:], uint64(disk))
	be.PutUint64(b[16:], gen)
	be.PutUint64(b[24:], first)
	be.PutUint64(b[32:], before)
	be.PutUint64(b[40:], last)
	be.PutUint32(b[52:], crc32.Checksum(b[:52], format.Castagnoli))
}

// FileHeader is the header of a log file. It proves that the previous generation was flushed up to PrevSeq.
type FileHeader struct {
	Disk                            core.DiskID
	Gen, FirstSeq, PrevGen, PrevSeq uint64
}

// ParseFileHeader decodes one copy of a file's header, and reports whether it is intact.
func ParseFileHeader(b []byte) (h FileHeader, version byte, ok bool) {
	be := binary.BigEndian
	if len(b) < FileHeaderBytes || be.Uint32(b) != fileMagic ||
		be.Uint32(b[52:]) != crc32.Checksum(b[:52], format.Castagnoli) {
		return h, 0, false
	}
	return FileHeader{core.DiskID(be.Uint64(b[8:])), be.Uint64(b[16:]), be.Uint64(b[24:]),
		be.Uint64(b[32:]), be.Uint64(b[40:])}, b[4], true
}

// WriteHeader is the header of one write of the log.
type WriteHeader struct {
	Gen, Seq, Flushed        uint64
	Pos                      int64
	Payload, Frames, streams uint32
	Body                     uint32
}

// Size returns the bytes of the whole write.
func (w *WriteHeader) Size() int64 {
	return WriteHeaderBytes + (int64(w.Payload)+7)&^7 + TrailerBytes + 8*int64(w.streams)
}

// ParseWriteHeader decodes the header at pos of the file b. It must have that position, and the generation gen unless that
// is 0.
func ParseWriteHeader(b []byte, pos int64, gen uint64) (w WriteHeader, ok bool) {
	if int64(len(b))-pos < WriteHeaderBytes {
		return w, false
	}
	return DecodeWriteHeader(b[pos:pos+WriteHeaderBytes], pos, gen)
}

// DecodeWriteHeader is like ParseWriteHeader, but h has only the header.
func DecodeWriteHeader(h []byte, pos int64, gen uint64) (w WriteHeader, ok bool) {
	be := binary.BigEndian
	if be.Uint32(h) != WriteMagic || be.Uint32(h[60:]) != crc32.Checksum(h[:60], format.Castagnoli) {
		return w, false
	}
	w = WriteHeader{Gen: be.Uint64(h[8:]), Seq: be.Uint64(h[16:]), Flushed: be.Uint64(h[24:]),
		Pos: int64(be.Uint64(h[32:])), Payload: be.Uint32(h[40:]), Frames: be.Uint32(h[44:]),
		streams: be.Uint32(h[48:]), Body: be.Uint32(h[52:])}
	return w, w.Pos == pos && (gen == 0 || w.Gen == gen)
}

// ParseTrailer reads a trailer that fills b.
func ParseTrailer(b []byte) (streams []core.StreamID, ok bool) {
	be := binary.BigEndian
	n := len(b)
	if n < TrailerBytes || be.Uint32(b) != TrailerMagic ||
		crc32.Checksum(b[:n-4], format.Castagnoli) != be.Uint32(b[n-4:]) ||
		int64(be.Uint32(b[4:]))*8+TrailerBytes != int64(n) {
		return nil, false
	}
	for at := 16; at < n-8; at += 8 {
		streams = append(streams, core.StreamID(be.Uint64(b[at:])))
	}
	return streams, true
}

// TrailerBefore finds the trailer that ends at pos.
func TrailerBefore(b []byte, pos int64) ([]core.StreamID, bool) {
	if pos < DataStart+TrailerBytes {
		return nil, false
	}
	size := int64(binary.BigEndian.Uint32(b[pos-8:]))*8 + TrailerBytes
	if size > pos-DataStart {
		return nil, false
	}
	return ParseTrailer(b[pos-size : pos])
}

// TrailerSize returns the size of a trailer that lists the given number of streams.
func TrailerSize(streams int) int64 { return TrailerBytes + 8*int64(streams) }

// SkipEnvelope returns the size of the padding, trailer and next header at the start of b, or 0 if a frame begins there.
// If b is too short to decide, more is the required length.
func SkipEnvelope(k format.FileKind, b []byte, pos int64) (n, more int64) {
	if k != format.InLog {
		return 0, 0
	}
	pad := -pos & 7
	if int64(len(b)) < pad+TrailerBytes {
		if len(b) >= format.HeaderBytes {
			return 0, 0
		}
		return 0, format.HeaderBytes
	}
	t := b[pad:]
	if binary.BigEndian.Uint32(t) != TrailerMagic {
		return 0, 0
	}
	size := TrailerBytes + 8*int64(binary.BigEndian.Uint32(t[4:]))
	if int64(len(t)) < size {
		if size > format.JoinBytesMax {
			return 0, 0
		}
		return 0, pad + size + WriteHeaderBytes
	}
	if crc32.Checksum(t[:size-4], format.Castagnoli) != binary.BigEndian.Uint32(t[size-4:]) {
		return 0, 0
	}
	return pad + size + WriteHeaderBytes, 0
}
