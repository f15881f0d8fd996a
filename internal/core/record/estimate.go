package record

import (
	"bytes"
	"encoding/binary"

	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
)

// The most that one byte of compressed data can expand to.
const (
	DeflateRatio = 1032
	lz4Ratio     = 255
)

// UnpackedSize estimates the memory that is needed to decompress a batch's records, without decompressing them. It
// returns 0 if the batch is not compressed. See EstimateSize.
func UnpackedSize(batch []byte) int {
	h, err := Parse(batch)
	if err != nil {
		return 0
	}
	return EstimateSize(h.Codec(), batch[HeaderSize:h.Size()])
}

// EstimateSize returns an upper bound for the decompressed size of src, up to UnpackedMax, from the headers of its
// frames and blocks. Gzip data can exceed it if it is corrupt or has several members.
func EstimateSize(codec Codec, src []byte) int {
	var size int64
	switch {
	case codec == Gzip && len(src) >= 4:
		size = min(int64(binary.LittleEndian.Uint32(src[len(src)-4:])), int64(len(src))*DeflateRatio)
	case codec == Snappy:
		size = min(snappySize(src), int64(len(src))*snappyRatio)
	case codec == LZ4:
		size = min(lz4Size(src), int64(len(src))*lz4Ratio)
	case codec == Zstd:
		size = zstdSize(src)
	}
	return int(min(size, UnpackedMax))
}

// skip returns what follows the first n bytes of b, if anything does.
func skip(b []byte, n int64) []byte { return b[min(n, int64(len(b))):] }

func snappySize(src []byte) (size int64) {
	if !bytes.HasPrefix(src, xerial) {
		n, _ := snappy.DecodedLen(src) // a malformed block yields nothing
		return int64(n)
	}
	for src = skip(src, xerialHead); len(src) >= 4; src = skip(src, 4+int64(binary.BigEndian.Uint32(src))) {
		n, _ := snappy.DecodedLen(src[4:])
		size += int64(n)
	}
	return size
}

// lz4Size returns UnpackedMax unless src is a single frame.
func lz4Size(src []byte) (size int64) {
	const magic, headerMin, uncompressed = 0x184D2204, 7, 1 << 31
	if len(src) < headerMin || binary.LittleEndian.Uint32(src) != magic {
		return UnpackedMax
	}
	flags, blockMax := int64(src[4]), int64(1)<<(8+2*(src[5]>>4&7))
	dictionaryID, frameChecksum, contentSize, blockChecksum := 4*(flags&1), 4*(flags>>2&1), 8*(flags>>3&1), 4*(flags>>4&1)
	for src = skip(src, headerMin+contentSize+dictionaryID); len(src) >= 4; size += blockMax {
		length := int64(binary.LittleEndian.Uint32(src) &^ uncompressed)
		if length == 0 && int64(len(src)) == 4+frameChecksum {
			return size
		}
		if length == 0 {
			break
		}
		src = skip(src, 4+length+blockChecksum)
	}
	return UnpackedMax
}

func zstdSize(src []byte) (size int64) {
	const runLength, compressed = 1, 2 // block types
	for len(src) > 0 {
		var h zstd.Header
		if err := h.Decode(src); err != nil {
			break
		}
		src = skip(src, int64(h.HeaderSize)+int64(h.SkippableSize))
		var frame int64
		for last := h.Skippable; !last && len(src) >= zstdBlockMin; {
			header := int64(src[0]) | int64(src[1])<<8 | int64(src[2])<<16
			stored, content := header>>3, header>>3
			switch header >> 1 & 3 {
			case runLength:
				stored = 1
			case compressed:
				content = zstdBlockMax
			}
			last, frame, src = header&1 != 0, frame+content, skip(src, zstdBlockMin+stored)
		}
		if h.HasFCS { // the decoder allocates this size, and stops beyond it
			frame = int64(min(h.FrameContentSize, UnpackedMax))
		}
		if h.HasCheckSum {
			src = skip(src, 4)
		}
		size += frame
	}
	return size
}
