package record

import "math/bits"

// The compiler inlines the functions in this file, which saves several calls for each record. Check that it still does
// after a change (go build -gcflags=-m).

// zigzag is a decoded varint whose lowest bit is still the sign. Lengths are cheaper to check in this form.
type zigzag uint64

// null is the length -1.
const null zigzag = 1

func (z zigzag) signed() int64 { return int64(z>>1 ^ -(z & 1)) }

// varintAt decodes the varint at b[i:], and returns the index after it. That is beyond len(b) if there is none.
func varintAt(b []byte, i int) (z zigzag, next int) {
	if uint(i) < uint(len(b)) && b[i] < 0x80 {
		return zigzag(b[i]), i + 1
	}
	for shift := 0; i < len(b) && (shift < 63 || b[i] < 2); shift += 7 {
		z |= zigzag(b[i]&0x7f) << (shift & 63)
		if i++; b[i-1] < 0x80 {
			return z, i
		}
	}
	return 0, len(b) + 1
}

// bytesAt returns the bytes of a length at b[i:], and the index after them. That is beyond len(b) if the length is
// invalid, or if i is beyond len(b).
func bytesAt(b []byte, length zigzag, i int) (v []byte, next int) {
	if end := uint64(i) + uint64(length>>1); length&1 == 0 && end <= uint64(len(b)) {
		return b[i:end:end], int(end)
	}
	if length == null {
		return nil, i
	}
	return nil, len(b) + 1
}

// putVarint encodes v at b[i:], and returns the index after it.
func putVarint(b []byte, i int, v int64) int {
	u := uint64(v<<1 ^ v>>63)
	for ; u >= 0x80; u >>= 7 {
		b[i] = byte(u) | 0x80
		i++
	}
	b[i] = byte(u)
	return i + 1
}

// varintSize returns the number of bytes that putVarint writes.
func varintSize(v int64) int {
	if uint64(v) < 0x40 {
		return 1
	}
	return (bits.Len64(uint64(v<<1^v>>63)) + 6) / 7
}

// putLength is putVarint for the length of v, which is -1 if v is nil.
func putLength(b []byte, i int, v []byte) int {
	n := int64(len(v))
	if v == nil {
		n = -1
	}
	return putVarint(b, i, n)
}

// bytesSize returns the size of v together with its length.
func bytesSize(v []byte) int { return varintSize(int64(len(v))) + len(v) }
