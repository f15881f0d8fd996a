package wire

import (
	"encoding/binary"
	"hash/crc32"
)

const (
	chunkMagic      = 0x50
	chunkHeaderSize = 48
)

// Chunk describes a Deliver frame, whose messages have consecutive offsets.
type Chunk struct {
	Version      uint16 // of Deliver
	Subscription uint8
	Committed    uint64 // the last committed chunk ID; only in version 2
	Timestamp    int64  // in milliseconds
	Epoch        uint64
	First        uint64 // offset
	Messages     uint16
}

// HeaderSize returns the number of bytes that precede the frame's first message.
func (c *Chunk) HeaderSize() int {
	const frameHeader = SizeBytes + 2 + 2 + 1
	if c.Version == 2 {
		return frameHeader + 8 + chunkHeaderSize
	}
	return frameHeader + chunkHeaderSize
}

// Seal fills in the first HeaderSize bytes of a frame. The rest must be its messages, each preceded by a 32-bit length.
func (c *Chunk) Seal(frame []byte) {
	entries := frame[c.HeaderSize():]
	w := BeginVersion(frame[:0], Deliver, c.Version).Uint8(c.Subscription)
	if c.Version == 2 {
		w = w.Uint64(c.Committed)
	}
	w = w.Uint8(chunkMagic).Uint8(0).Uint16(c.Messages).Uint32(uint32(c.Messages))
	w = w.Uint64(uint64(c.Timestamp)).Uint64(c.Epoch).Uint64(c.First)
	w = w.Uint32(crc32.ChecksumIEEE(entries)).Count(len(entries))
	w.Uint64(0) // no trailer and no Bloom filter
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-SizeBytes))
}
