package wal

import (
	"encoding/binary"
	"hash/crc32"
	"iter"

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
	payload   int // bytes of frames in buf
	smallUses uint8

	references []reference
	referenced int // their total size
}

// reference is the data of a large entry, which belongs before buf[at].
type reference struct {
	at   int
	data []byte
}

// Copies reports whether AddEntry copies an entry's data. For a large entry, two more system calls cost less.
func Copies(e *core.Entry) bool { return len(e.Data) <= format.LargeDataBytes }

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

// AddEntry appends an entry's frame. The data must not change until Reset or Shrink.
func (b *Buffer) AddEntry(s core.StreamID, e *core.Entry, flags uint8) {
	b.frames++
	b.addStream(s)
	if Copies(e) {
		b.buf = format.AppendEntry(b.buf, s, e, flags)
		return
	}
	b.buf = format.AppendHeader(b.buf, format.EntryHeader(s, e, flags), e.Data)
	b.references = append(b.references, reference{len(b.buf), e.Data})
	b.referenced += len(e.Data)
}

// addStream lists a stream in the trailer. A stream's frames are usually adjacent, and duplicates are harmless.
func (b *Buffer) addStream(s core.StreamID) {
	if n := len(b.streams); n == 0 || b.streams[n-1] != s {
		b.streams = append(b.streams, s)
	}
}

// Size returns the number of encoded bytes.
func (b *Buffer) Size() int64 { return int64(len(b.buf) + b.referenced) }

// Cap returns the capacity of the buffer.
func (b *Buffer) Cap() int { return cap(b.buf) }

// Reserve makes room for n bytes of frames at once.
func (b *Buffer) Reserve(n int) { b.buf = format.Reserve(b.buf, n) }

// Shrink releases the entries' data, and a large buffer. If first is set, the caller uses the buffer for every call, and
// it is kept while large writes continue.
func (b *Buffer) Shrink(first bool) {
	b.references = nil
	if cap(b.buf) > SplitBytes && !first || !worthKeeping(b.buf, len(b.buf), &b.smallUses) {
		b.buf = nil
	}
}

// Frames yields the header and the data of each frame of a sealed write.
func (b *Buffer) Frames(yield func(format.Header, []byte) bool) {
	references := b.references
	for at := WriteHeaderBytes; at < WriteHeaderBytes+b.payload; {
		h, err := format.ParseHeader(b.buf[at:])
		core.Assert(err == nil, "validated write contains an invalid frame: %v", err)
		at += format.HeaderBytes
		var data []byte
		if len(references) > 0 && references[0].at == at {
			data, references = references[0].data, references[1:]
		} else {
			data = b.buf[at : at+int(h.Length)]
			at += len(data)
		}
		if !yield(h, data) {
			return
		}
	}
}

// Pieces yields the encoded bytes in order. It omits the first skip bytes of the header.
func (b *Buffer) Pieces(skip int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		from := skip
		for _, r := range b.references {
			if !yield(b.buf[from:r.at]) || !yield(r.data) {
				return
			}
			from = r.at
		}
		yield(b.buf[from:])
	}
}

// Seal adds the padding, the trailer and the header for a write at pos.
func (b *Buffer) Seal(gen, seq, flushed uint64, pos int64) {
	be := binary.BigEndian
	b.payload = len(b.buf) - WriteHeaderBytes
	for b.Size()%8 != 0 {
		b.buf = append(b.buf, 0)
	}
	var body uint32
	for piece := range b.Pieces(WriteHeaderBytes) {
		body = crc32.Update(body, format.Castagnoli, piece)
	}
	b.appendTrailer(seq)

	h := b.buf[:WriteHeaderBytes]
	be.PutUint32(h, WriteMagic)
	be.PutUint32(h[4:], Version<<24)
	be.PutUint64(h[8:], gen)
	be.PutUint64(h[16:], seq)
	be.PutUint64(h[24:], flushed)
	be.PutUint64(h[32:], uint64(pos))
	be.PutUint32(h[40:], uint32(b.payload+b.referenced))
	be.PutUint32(h[44:], b.frames)
	be.PutUint32(h[48:], uint32(len(b.streams)))
	be.PutUint32(h[52:], body)
	be.PutUint32(h[60:], crc32.Checksum(h[:60], format.Castagnoli))
}

func (b *Buffer) appendTrailer(seq uint64) {
	be := binary.BigEndian
	at := len(b.buf)
	b.buf = be.AppendUint32(b.buf, TrailerMagic)
	b.buf = be.AppendUint32(b.buf, uint32(len(b.streams)))
	b.buf = be.AppendUint64(b.buf, seq)
	for _, s := range b.streams {
		b.buf = be.AppendUint64(b.buf, uint64(s))
	}
	b.buf = be.AppendUint32(b.buf, uint32(len(b.streams)))
	b.buf = be.AppendUint32(b.buf, crc32.Checksum(b.buf[at:], format.Castagnoli))
}

// Trailer returns the trailer of the write seq, given its verified frames.
func Trailer(seq uint64, frames []byte) []byte {
	var b Buffer
	for len(frames) > 0 {
		h, err := format.ParseHeader(frames)
		core.Assert(err == nil, "validated write contains an invalid frame: %v", err)
		b.addStream(h.Stream)
		frames = frames[h.Size():]
	}
	b.appendTrailer(seq)
	return b.buf
}

// Unseal undoes Seal, so that the write can be retried.
func (b *Buffer) Unseal() { b.buf = b.buf[:WriteHeaderBytes+b.payload] }

// A large buffer is kept while large writes continue, because allocating it costs as much as filling it.
const (
	keptBytesMax = 17 << 20 // a node writes up to 16 MiB at a time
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
