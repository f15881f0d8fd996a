package record

import (
	"encoding/binary"
	"hash/crc32"
	"strings"
	"unsafe"
)

// The Go runtime cannot interrupt a copy or a checksum, and a garbage collection stops all other goroutines until it
// has ended. For the largest messages, that takes more than 100 ms, so they are processed in pieces of this size.
const pieceBytes = 256 << 10

// UnclearedBuffer returns an empty slice with capacity n, without the cost of zeroing it. Its spare capacity may hold
// other clients' data, so the caller must overwrite every byte that it adds to the length.
func UnclearedBuffer(n int) []byte {
	var b strings.Builder // Grow is the standard library's only way to get memory that is neither zeroed nor filled.
	b.Grow(n)
	b.WriteByte(0) // The data pointer of an empty string is unspecified.
	return unsafe.Slice(unsafe.StringData(b.String()), n)[:0]
}

// AppendBytes is append(dst, src...) for slices that may be as large as a message. Other goroutines keep running
// while it copies.
func AppendBytes(dst, src []byte) []byte {
	if len(src) <= pieceBytes && len(dst)+len(src) <= max(cap(dst), pieceBytes) {
		return append(dst, src...)
	}
	return appendPieces(dst, src)
}

func appendPieces(dst, src []byte) []byte {
	if size := len(dst) + len(src); size > cap(dst) {
		dst = appendPieces(UnclearedBuffer(max(size, len(dst)+len(dst)/4)), dst)
	}
	for len(src) > 0 {
		dst, src = appendPiece(dst, src)
	}
	return dst
}

// appendPiece must not be inlined, because the runtime interrupts a goroutine at the start of a function.
//
//go:noinline
func appendPiece(dst, src []byte) (_, rest []byte) {
	n := min(len(src), pieceBytes)
	return append(dst, src[:n]...), src[n:]
}

// Checksum returns the CRC32C of b, which may be as large as a message. Other goroutines keep running meanwhile.
func Checksum(b []byte) (crc uint32) {
	for ; len(b) > pieceBytes; b = b[pieceBytes:] {
		crc = crc32.Update(crc, castagnoli, b[:pieceBytes])
	}
	return crc32.Update(crc, castagnoli, b)
}

// SetSequence sets the producer and the first sequence number of a batch that a Builder has made without a session.
// It updates the checksum without reading the records.
func SetSequence(batch []byte, producer int64, sequence int32) {
	be, header := binary.BigEndian, batch[atAttrs:HeaderSize]
	before := Checksum(header)
	be.PutUint64(batch[atProducer:], uint64(producer))
	be.PutUint16(batch[atPEpoch:], 0)
	be.PutUint32(batch[atSequence:], uint32(sequence))
	patchSum(batch, before^Checksum(header), len(batch)-HeaderSize)
}

// patchSum updates the checksum of a batch in which a range has changed. change is the XOR of the range's checksums
// before and after that, and following is the number of bytes behind it.
func patchSum(batch []byte, change uint32, following int) {
	// A CRC is linear: the change contributes its own CRC, multiplied by x^8 for each byte that follows.
	for n, power := following, uint32(1)<<(31-8); n > 0; n, power = n>>1, multiply(power, power) {
		if n&1 != 0 {
			change = multiply(change, power)
		}
	}
	binary.BigEndian.PutUint32(batch[atCRC:], binary.BigEndian.Uint32(batch[atCRC:])^change)
}

// multiply returns the product of two polynomials modulo that of CRC32C. The highest bit is the coefficient of x^0.
func multiply(a, b uint32) (product uint32) {
	for ; a != 0; a, b = a<<1, b>>1^b&1*crc32.Castagnoli {
		if a>>31 != 0 {
			product ^= b
		}
	}
	return product
}
