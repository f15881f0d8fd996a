package format

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"trine/internal/core"
	"trine/internal/core/record"
)

// Sizes, limits and flags of frames. A record batch's own checksum covers all but its first BatchPrefix bytes, so the
// frame's checksum covers only those. For other data, it covers everything.
const (
	HeaderBytes      = 48
	frameVersion     = 1
	BatchPrefix      = 21 // bytes of a batch that its own checksum omits
	BatchHeaderBytes = 61
	DataBytesMax     = 1 << 30
	StreamMax        = 1<<62 - 1 // so that no frame begins with a magic number

	FlagCatchUp      = 1
	flagFullChecksum = 2
)

// The kinds of notes. A note records a change to a stream's local state, in header fields where they suffice.
const (
	NoteRemove       = 64 + iota // the stream is deleted
	NoteInstall                  // data: a checkpoint that replaces everything
	NoteTruncate                 // index: the first removed entry; base: its offset, or -1
	NoteState                    // epoch; base: the commit index; data: the vote
	NoteCheckpoint               // data: a checkpoint of the stored entries
	NoteTrim                     // base: the new start offset
	NoteReclaim                  // data: the offsets that are still live
	NoteRetention                // data: the retention settings
	NoteWritePath                // count: the write path of later entries, or PathIdle
	NoteSegment                  // data: see SegmentNote
	NoteFlushed                  // data: see FlushedNote
	NoteParts                    // data: see PartsNote
	NoteCompacted                // index: the last compacted entry
	NoteDropCatchUp              // the catch-up entries are discarded
	NoteCorruption               // data: a description of missing bytes
	NoteInstallAbove             // like NoteInstall, but keeps the entries up to index; base: the next offset, or -1
)

// Castagnoli is the table for all checksums.
var Castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Header precedes the data of a frame.
type Header struct {
	Stream core.StreamID
	Index  core.Index
	Base   core.Offset
	Epoch  core.Epoch
	gen    core.Generation
	Count  int32
	Length uint32
	Kind   uint8
	Flags  uint8
	crc    uint32
}

// Size returns the size of the frame, including its data.
func (h *Header) Size() int64 { return HeaderBytes + int64(h.Length) }

// Next returns the offset that follows the entry.
func (h *Header) Next() core.Offset { return h.Base + core.Offset(h.Count) }

// IsEntry reports whether the frame is an entry, as opposed to a note.
func (h *Header) IsEntry() bool { return h.Kind < 64 }

// ToEntry returns the entry in a frame.
func (h *Header) ToEntry(data []byte) core.Entry {
	return core.Entry{Index: h.Index, Epoch: h.Epoch, Gen: h.gen, Kind: core.EntryKind(h.Kind),
		Base: h.Base, Count: h.Count, Data: data}
}

// ForCopy returns the header for a copy of the entry that has the given data.
func (h *Header) ForCopy(data []byte) Header {
	c := *h
	c.Flags, c.Length = 0, uint32(len(data))
	return c
}

// The buffer for a frame with more than LargeDataBytes is allocated at once. It has LargeSlackBytes for what follows the
// frame, so that it need not be copied.
const (
	LargeDataBytes  = 64 << 10
	LargeSlackBytes = 1 << 10
)

// Reserve returns b with capacity for size more bytes, if size is large. Otherwise it leaves the growth to append.
func Reserve(b []byte, size int) []byte {
	if size <= LargeDataBytes || cap(b)-len(b) >= size {
		return b
	}
	return append(make([]byte, 0, len(b)+size), b...)
}

// AppendFrame appends a frame. It computes the length and the checksum.
func AppendFrame(b []byte, h Header, data []byte) []byte {
	if len(data) > LargeDataBytes {
		b = Reserve(b, HeaderBytes+len(data)+LargeSlackBytes)
	}
	return record.AppendBytes(AppendHeader(b, h, data), data)
}

// AppendHeader appends the header of the frame that holds data.
func AppendHeader(b []byte, h Header, data []byte) []byte {
	if h.Kind != uint8(core.EntryBatch) || !isBatch(data) {
		h.Flags |= flagFullChecksum
	}
	at := len(b)
	be := binary.BigEndian
	b = be.AppendUint64(b, uint64(h.Stream))
	b = be.AppendUint64(b, uint64(h.Index))
	b = be.AppendUint64(b, uint64(h.Base))
	b = be.AppendUint32(b, uint32(h.Epoch))
	b = be.AppendUint32(b, uint32(h.gen))
	b = be.AppendUint32(b, uint32(h.Count))
	b = be.AppendUint32(b, uint32(len(data)))
	b = append(b, h.Kind, h.Flags, frameVersion, 0)
	crc := crc32.Update(0, Castagnoli, b[at:])
	return be.AppendUint32(b, crc32.Update(crc, Castagnoli, checksummed(h.Flags, data)))
}

// AppendEntry appends an entry's frame.
func AppendEntry(b []byte, s core.StreamID, e *core.Entry, flags uint8) []byte {
	return AppendFrame(b, EntryHeader(s, e, flags), e.Data)
}

// EntryHeader returns the header of an entry's frame.
func EntryHeader(s core.StreamID, e *core.Entry, flags uint8) Header {
	return Header{Stream: s, Index: e.Index, Base: e.Base, Epoch: e.Epoch, gen: e.Gen, Count: e.Count,
		Length: uint32(len(e.Data)), Kind: uint8(e.Kind), Flags: flags}
}

// isBatch reports whether data has the layout of exactly one batch, and thus a checksum of its own.
func isBatch(data []byte) bool {
	return len(data) >= BatchHeaderBytes && data[16] == 2 &&
		int64(binary.BigEndian.Uint32(data[8:]))+12 == int64(len(data))
}

func checksummed(flags uint8, data []byte) []byte {
	if flags&flagFullChecksum != 0 {
		return data
	}
	return data[:min(len(data), BatchPrefix)]
}

// ParseHeader decodes a header and checks its ranges. It does not verify the checksum.
func ParseHeader(b []byte) (Header, error) {
	if len(b) < HeaderBytes {
		return Header{}, fmt.Errorf("truncated frame header")
	}
	be := binary.BigEndian
	h := Header{
		Stream: core.StreamID(be.Uint64(b)),
		Index:  core.Index(be.Uint64(b[8:])),
		Base:   core.Offset(be.Uint64(b[16:])),
		Epoch:  core.Epoch(be.Uint32(b[24:])),
		gen:    core.Generation(be.Uint32(b[28:])),
		Count:  int32(be.Uint32(b[32:])),
		Length: be.Uint32(b[36:]),
		Kind:   b[40],
		Flags:  b[41],
		crc:    be.Uint32(b[44:]),
	}
	if b[42] != frameVersion || h.Length > DataBytesMax || h.Kind == 0 ||
		h.Stream == 0 || h.Stream > StreamMax {
		return Header{}, fmt.Errorf("invalid frame header")
	}
	return h, nil
}

// ParseFrame reads and checks the frame at the start of b. Its data aliases b.
func ParseFrame(b []byte) (Header, []byte, error) { return ParseVerifiedFrame(b, false) }

// ParseVerifiedFrame is like ParseFrame, but skips the batch's own checksum if verified is set.
func ParseVerifiedFrame(b []byte, verified bool) (Header, []byte, error) {
	h, err := ParseHeader(b)
	if err != nil {
		return h, nil, err
	}
	if int64(len(b)) < h.Size() {
		return h, nil, fmt.Errorf("truncated frame (expected %d bytes)", h.Size())
	}
	data := b[HeaderBytes:h.Size()]
	crc := crc32.Update(crc32.Checksum(b[:44], Castagnoli), Castagnoli, checksummed(h.Flags, data))
	switch {
	case crc != h.crc:
		return h, nil, fmt.Errorf("frame checksum mismatch")
	case h.Flags&flagFullChecksum != 0:
	case !isBatch(data):
		return h, nil, fmt.Errorf("batch length does not match its frame")
	case verified:
	case record.Checksum(data[BatchPrefix:]) != binary.BigEndian.Uint32(data[17:]):
		return h, nil, fmt.Errorf("batch checksum mismatch")
	}
	return h, data, nil
}

// MaxTimestamp returns the highest timestamp in a frame's batch, or -1 if there is none.
func MaxTimestamp(h *Header, data []byte) core.Stamp {
	if h.Kind != uint8(core.EntryBatch) || len(data) < BatchHeaderBytes {
		return -1
	}
	return core.Stamp(binary.BigEndian.Uint64(data[35:]))
}

// ParseBatch returns the header of an entry's record batch, and whether the entry is one.
func ParseBatch(h *Header, data []byte) (record.Header, bool) {
	b, err := record.Parse(data)
	return b, h.Kind == uint8(core.EntryBatch) && err == nil
}
