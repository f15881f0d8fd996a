package peerwire

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"slices"

	"trine/internal/core"
)

// referenceMin is the size from which a Buffer refers to an immutable payload instead of copying it.
const referenceMin = 4 << 10

// A Buffer collects messages for one connection. Add is cheap, so that it can run under a lock: it computes no
// checksums, and does not copy large payloads that package core defines as immutable. Seal does the remaining work.
//
// The zero value is an empty buffer.
type Buffer struct {
	Limit int // of one message; 0 means MessageMax

	// The coder's bytes have, for each message, room for a frame header and then the message without its references.
	// Until Seal, the header's first four bytes hold the full size of the message.
	coder coder
	size  int
	parts [][]byte // Seal's result, kept for its capacity
}

// reference is a payload that belongs before byte at of the encoded messages.
type reference struct {
	at   int
	data []byte
}

// Len returns the size of the messages, including references and one frame header each.
func (b *Buffer) Len() int { return b.size }

// Cap returns the capacity of the buffer for encoded messages, in bytes.
func (b *Buffer) Cap() int { return cap(b.coder.b) }

// Reset empties the buffer and releases the payloads that it refers to.
func (b *Buffer) Reset() {
	b.coder.b, b.coder.references = b.coder.b[:0], core.Emptied(b.coder.references)
	b.size, b.parts = 0, core.Emptied(b.parts)
}

// Add encodes m. The caller may then modify m, except for the data of its entries, batches and records.
// A message above the limit is rejected with a *SizeError, and leaves the buffer unchanged.
func (b *Buffer) Add(m core.Message) error {
	var header [HeaderSize]byte
	c := &b.coder
	start, earlier := len(c.b), len(c.references)
	c.b, c.refers = append(c.b, header[:]...), true
	c.encode(m)
	size := len(c.b) - start - HeaderSize
	for _, r := range c.references[earlier:] {
		size += len(r.data)
	}
	if limit := cmp.Or(b.Limit, MessageMax); size > limit {
		c.b, c.references = c.b[:start], slices.Delete(c.references, earlier, len(c.references))
		return &SizeError{size, limit}
	}
	binary.BigEndian.PutUint32(c.b[start:], uint32(size))
	b.size += HeaderSize + size
	return nil
}

// Seal divides the messages into frames, computes the checksums, and returns the slices to write, in order. They
// are valid until Reset, which must be called before the buffer is used again.
func (b *Buffer) Seal(version uint8, l core.Lane) [][]byte {
	s := sealer{encoded: b.coder.b, references: b.coder.references, parts: b.parts}
	for s.at < len(s.encoded) {
		s.sealMessage(version, FrameMax(l)-HeaderSize)
	}
	s.endPart()
	b.parts = s.parts
	return s.parts
}

// sealer is Seal's position in a Buffer.
type sealer struct {
	encoded    []byte
	references []reference // those that are not completely in parts yet
	from, at   int         // encoded[from:at] is sealed, but not in parts yet
	parts      [][]byte
}

// sealMessage seals the next message in frames of at most payloadMax bytes.
func (s *sealer) sealMessage(version uint8, payloadMax int) {
	header := s.encoded[s.at : s.at+HeaderSize]
	s.at += HeaderSize
	left, last := int(binary.BigEndian.Uint32(header)), frameWhole
	for ; left > payloadMax; left -= payloadMax {
		s.sealFrame(header, version, framePart, payloadMax)
		header, last = make([]byte, HeaderSize), frameLast
		s.endPart()
		s.parts = append(s.parts, header)
	}
	s.sealFrame(header, version, last, left)
}

// sealFrame fills in the header of a frame whose payload is the next size bytes.
func (s *sealer) sealFrame(header []byte, version uint8, k frameKind, size int) {
	binary.BigEndian.PutUint32(header, uint32(HeaderSize-4+size))
	header[4], header[5] = version, byte(k)
	sum := crc32.Checksum(header[4:6], castagnoli)
	for size > 0 {
		piece := s.next(size)
		sum = crc32.Update(sum, castagnoli, piece)
		size -= len(piece)
	}
	binary.BigEndian.PutUint32(header[6:], sum)
}

// next consumes and returns up to limit contiguous bytes.
func (s *sealer) next(limit int) []byte {
	if len(s.references) > 0 {
		r := &s.references[0]
		if r.at == s.at {
			piece := r.data[:min(limit, len(r.data))]
			if r.data = r.data[len(piece):]; len(r.data) == 0 {
				s.references = s.references[1:]
			}
			s.endPart()
			s.parts = append(s.parts, piece)
			return piece
		}
		limit = min(limit, r.at-s.at)
	}
	s.at += limit
	return s.encoded[s.at-limit : s.at]
}

// endPart moves the sealed bytes of encoded to parts.
func (s *sealer) endPart() {
	if s.from < s.at {
		s.parts = append(s.parts, s.encoded[s.from:s.at])
		s.from = s.at
	}
}
