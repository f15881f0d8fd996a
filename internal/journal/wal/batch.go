package wal

import (
	"encoding/binary"
	"hash/crc32"

	"trine/internal/core"
	"trine/internal/journal/format"
)

// SplitBytes is the size at which callers begin another batch, which bounds the buffers. They never split a core.Write.
const SplitBytes = 4 << 20

// Batch is one write to the log. Append sets its sequence number and location. Requests is for the caller's use.
type Batch struct {
	Buffer
	Seq      uint64
	File     *File
	Pos      int64 // of the header
	Requests []*core.Write
}

// Buffer encodes a write: a header, frames and a trailer. Call Reset before its first use.
type Buffer struct {
	buf       []byte
	frames    uint32
	streams   []core.StreamID
	payload   int // bytes of frames
	smallUses uint8
}

// Reset empties the buffer, and keeps its memory.
func (b *Buffer) Reset() {
	*b = Buffer{buf: append(b.buf[:0], make([]byte, WriteHeaderBytes)...), streams: b.streams[:0], smallUses: b.smallUses}
}

// Empty reports whether the buffer has no frames.
func (b *Buffer) Empty() bool { return b.frames == 0 }

// Add appends a frame.
func (b *Buffer) Add(h format.Header, data []byte) {
	b.frames++
	b.buf = format.AppendFrame(b.buf, h, data)
	b.addStream(h.Stream)
}

// AddEntry appends an entry's frame.
func (b *Buffer) AddEntry(s core.StreamID, e *core.Entry, flags uint8) {
	b.frames++
	b.buf = format.AppendEntry(b.buf, s, e, flags)
	b.addStream(s)
}

// addStream lists a stream in the trailer. A stream's frames are usually adjacent, and duplicates are harmless.
func (b *Buffer) addStream(s core.StreamID) {
	if n := len(b.streams); n == 0 || b.streams[n-1] != s {
		b.streams = append(b.streams, s)
	}
}

// Size returns the number of encoded bytes.
func (b *Buffer) Size() int64 { return int64(len(b.buf)) }

// Cap returns the capacity of the buffer.
func (b *Buffer) Cap() int { return cap(b.buf) }

// Reserve makes room for n bytes of frames at once.
func (b *Buffer) Reserve(n int) { b.buf = format.Reserve(b.buf, n) }

// Shrink releases a large buffer. If first is set, the caller uses it for every call, and it is kept while large writes
// continue.
func (b *Buffer) Shrink(first bool) {
	if cap(b.buf) > SplitBytes && !first || !worthKeeping(b.buf, len(b.buf), &b.smallUses) {
		b.buf = nil
	}
}

// Frames returns the frames of a sealed write.
func (b *Buffer) Frames() []byte { return b.buf[WriteHeaderBytes : WriteHeaderBytes+b.payload] }

// Seal adds the padding, the trailer and the header, and returns the bytes to write at pos.
func (b *Buffer) Seal(gen, seq, flushed uint64, pos int64) []byte {
	be := binary.BigEndian
	b.payload = len(b.buf) - WriteHeaderBytes
	for len(b.buf)%8 != 0 {
		b.buf = append(b.buf, 0)
	}
	body := crc32.Checksum(b.buf[WriteHeaderBytes:], format.Castagnoli)
	at := len(b.buf)
	b.buf = be.AppendUint32(b.buf, TrailerMagic)
	b.buf = be.AppendUint32(b.buf, uint32(len(b.streams)))
	b.buf = be.AppendUint64(b.buf, seq)
	for _, s := range b.streams {
		b.buf = be.AppendUint64(b.buf, uint64(s))
	}
	b.buf = be.AppendUint32(b.buf, uint32(len(b.streams)))
	b.buf = be.AppendUint32(b.buf, crc32.Checksum(b.buf[at:], format.Castagnoli))

	h := b.buf[:WriteHeaderBytes]
	be.PutUint32(h, WriteMagic)
	be.PutUint32(h[4:], Version<<24)
	be.PutUint64(h[8:], gen)
	be.PutUint64(h[16:], seq)
	be.PutUint64(h[24:], flushed)
	be.PutUint64(h[32:], uint64(pos))
	be.PutUint32(h[40:], uint32(b.payload))
	be.PutUint32(h[44:], b.frames)
	be.PutUint32(h[48:], uint32(len(b.streams)))
	be.PutUint32(h[52:], body)
	be.PutUint32(h[60:], crc32.Checksum(h[:60], format.Castagnoli))
	return b.buf
}

// Unseal undoes Seal, so that the write can be retried.
func (b *Buffer) Unseal() { b.buf = b.buf[:WriteHeaderBytes+b.payload] }

// A large buffer is kept while large writes continue, because allocating it costs as much as filling it.
const (
	keptBytesMax = 17 << 20 // holds one large entry: clients send up to 16 MiB at a time
	SmallUsesMax = 64       // consecutive small writes after which a large buffer is released
)

// worthKeeping reports whether to keep a buffer after a write of n bytes. small counts the consecutive small writes.
func worthKeeping(buf []byte, n int, small *uint8) bool {
	if cap(buf) <= SplitBytes {
		return true
	}
	*small++
	if n > SplitBytes/2 {
		*small = 0
	}
	return cap(buf) <= keptBytesMax && *small < SmallUsesMax
}
