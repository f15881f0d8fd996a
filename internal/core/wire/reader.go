package wire

import "encoding/binary"

// Reader reads formats whose values have a fixed order instead of numbers. Its first failure is sticky: it discards
// the remaining input, so all later reads return zero values, and the caller only has to check Failed at the end.
type Reader struct {
	b      []byte
	reason string
}

// NewReader returns a Reader for b. It is a value, so that a format's own reader can embed it without an allocation.
func NewReader(b []byte) Reader { return Reader{b: b} }

// Fail rejects the input. The reason must not be empty, and only the first one is kept.
func (r *Reader) Fail(reason string) {
	if r.reason == "" {
		r.reason = reason
	}
	r.b = nil
}

// Failed reports whether the input has been rejected.
func (r *Reader) Failed() bool { return r.reason != "" }

// Reason returns the reason for the first failure, or "" if there was none.
func (r *Reader) Reason() string { return r.reason }

// Len returns the number of unread bytes, which is 0 after a failure.
func (r *Reader) Len() int { return len(r.b) }

// Rest reads all remaining bytes. The result aliases the input.
func (r *Reader) Rest() []byte { return r.Take(uint64(len(r.b))) }

// Take reads n bytes. The result aliases the input.
func (r *Reader) Take(n uint64) []byte {
	if n > uint64(len(r.b)) {
		r.Fail("length exceeds the remaining data")
		return nil
	}
	v := r.b[:n]
	r.b = r.b[n:]
	return v
}

// Byte reads one byte.
func (r *Reader) Byte() byte {
	if len(r.b) == 0 {
		r.Fail("unexpected end of data")
		return 0
	}
	v := r.b[0]
	r.b = r.b[1:]
	return v
}

// BigEndian reads an unsigned integer of size bytes, at most 8.
func (r *Reader) BigEndian(size uint64) (v uint64) {
	for _, b := range r.Take(size) {
		v = v<<8 | uint64(b)
	}
	return v
}

// Uint reads an unsigned varint.
func (r *Reader) Uint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.Fail("truncated or oversized varint")
		return 0
	}
	r.b = r.b[n:]
	return v
}

// Int reads a zigzag varint.
func (r *Reader) Int() int64 {
	v, n := binary.Varint(r.b)
	if n <= 0 {
		r.Fail("truncated or oversized varint")
		return 0
	}
	r.b = r.b[n:]
	return v
}

// Count reads the length of a list whose elements have at least sizeMin bytes each. It fails if they cannot fit in the
// remaining input, so the result is safe to use as the size of an allocation.
func (r *Reader) Count(sizeMin int) int {
	n := r.Uint()
	if n > uint64(len(r.b)/sizeMin) {
		r.Fail("element count exceeds the remaining data")
		return 0
	}
	return int(n)
}

// Bytes reads a length and that many bytes. It returns a copy, which does not keep the input alive, or nil for length 0.
func (r *Reader) Bytes() []byte { return append([]byte(nil), r.Take(uint64(r.Count(1)))...) }

// Text reads a length and a string of that many bytes.
func (r *Reader) Text() string { return string(r.Take(uint64(r.Count(1)))) }
