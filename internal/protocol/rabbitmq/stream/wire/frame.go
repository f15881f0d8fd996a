package wire

import (
	"encoding/binary"
	"slices"
)

// SizeBytes is the length of the size field with which a frame begins.
const SizeBytes = 4

// ListMax is the largest number of strings or properties in a list.
const ListMax = 10_000

// Size returns the length of the frame that b begins with, including its size field, or SizeBytes if b does not
// contain that field yet. It fails if the size exceeds limit.
func Size(b []byte, limit int) (int, error) {
	if len(b) < SizeBytes {
		return SizeBytes, nil
	}
	n := binary.BigEndian.Uint32(b)
	if int64(n) > int64(limit) {
		return 0, Errorf(FrameTooLarge, "frame too large: %d bytes, the limit is %d", n, limit)
	}
	return SizeBytes + int(n), nil
}

// Cut returns the first frame of b without its size field, and the bytes after it. frame is nil if it is incomplete.
func Cut(b []byte, limit int) (frame, rest []byte, err error) {
	n, err := Size(b, limit)
	if err != nil || n > len(b) {
		return nil, b, err
	}
	return b[SizeBytes:n:n], b[n:], nil
}

// Property is an entry of a map.
type Property struct{ Key, Value string }

// Properties is a map in the order of its encoding.
type Properties []Property

// Get returns the last value of a key, or "".
func (ps Properties) Get(key string) (value string) {
	for _, p := range ps {
		if p.Key == key {
			value = p.Value
		}
	}
	return value
}

// Reader reads the fields of a frame. After a malformed field, Failed is set and all methods return zero values.
type Reader struct {
	B      []byte // the unread bytes
	Failed bool
}

func (r *Reader) fail() { r.B, r.Failed = nil, true }

// Take returns the next n bytes without copying them.
func (r *Reader) Take(n int) []byte {
	if n < 0 || n > len(r.B) {
		r.fail()
		return nil
	}
	b := r.B[:n:n]
	r.B = r.B[n:]
	return b
}

// Uint8 reads a byte.
func (r *Reader) Uint8() uint8 {
	if b := r.Take(1); b != nil {
		return b[0]
	}
	return 0
}

// Uint16 reads a 16-bit integer.
func (r *Reader) Uint16() uint16 {
	if b := r.Take(2); b != nil {
		return binary.BigEndian.Uint16(b)
	}
	return 0
}

// Uint32 reads a 32-bit integer.
func (r *Reader) Uint32() uint32 {
	if b := r.Take(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

// Uint64 reads a 64-bit integer.
func (r *Reader) Uint64() uint64 {
	if b := r.Take(8); b != nil {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

// Bytes reads a byte string without copying it. Null is returned as nil.
func (r *Reader) Bytes() []byte { return r.nullable(int(int32(r.Uint32()))) }

// TextBytes reads a string without copying it. Null is returned as nil.
func (r *Reader) TextBytes() []byte { return r.nullable(int(int16(r.Uint16()))) }

func (r *Reader) nullable(n int) []byte {
	if n == -1 {
		return nil
	}
	return r.Take(n)
}

// Text reads a string. Null is returned as "".
func (r *Reader) Text() string { return string(r.TextBytes()) }

// count reads the length of a list whose elements have at least size bytes.
func (r *Reader) count(size int) int {
	n := r.Uint32()
	if n > ListMax || int(n)*size > len(r.B) {
		r.fail()
		return 0
	}
	return int(n)
}

// Texts reads a list of strings.
func (r *Reader) Texts() []string {
	list := make([]string, r.count(2))
	for i := range list {
		list[i] = r.Text()
	}
	return list
}

// Properties reads a map.
func (r *Reader) Properties() Properties {
	list := make(Properties, r.count(4))
	for i := range list {
		list[i] = Property{r.Text(), r.Text()}
	}
	return list
}

// Writer appends one frame to a buffer. Its methods return the advanced Writer, so that calls can be chained.
type Writer struct {
	b     []byte
	start int
}

// Begin starts a frame of version 1 at the end of b.
func Begin(b []byte, key Key) Writer { return BeginVersion(b, key, 1) }

// BeginVersion starts a frame at the end of b.
func BeginVersion(b []byte, key Key, version uint16) Writer {
	return Writer{b, len(b)}.Uint32(0).Uint16(uint16(key)).Uint16(version)
}

// End completes the frame, and returns the extended buffer.
func (w Writer) End() []byte {
	binary.BigEndian.PutUint32(w.b[w.start:], uint32(len(w.b)-w.start-SizeBytes))
	return w.b
}

// Raw appends bytes that are already encoded.
func (w Writer) Raw(v []byte) Writer { return Writer{append(w.b, v...), w.start} }

// Uint8 appends a byte.
func (w Writer) Uint8(v uint8) Writer { return Writer{append(w.b, v), w.start} }

// Uint16 appends a 16-bit integer.
func (w Writer) Uint16(v uint16) Writer {
	return Writer{binary.BigEndian.AppendUint16(w.b, v), w.start}
}

// Uint32 appends a 32-bit integer.
func (w Writer) Uint32(v uint32) Writer {
	return Writer{binary.BigEndian.AppendUint32(w.b, v), w.start}
}

// Uint64 appends a 64-bit integer.
func (w Writer) Uint64(v uint64) Writer {
	return Writer{binary.BigEndian.AppendUint64(w.b, v), w.start}
}

// Code appends a response code.
func (w Writer) Code(c Code) Writer { return w.Uint16(uint16(c)) }

// Count appends the length of a list.
func (w Writer) Count(n int) Writer { return w.Uint32(uint32(n)) }

// Bytes appends a byte string.
func (w Writer) Bytes(v []byte) Writer { return w.Count(len(v)).Raw(v) }

// Text appends a string, truncated to the 32,767 bytes that the encoding allows.
func (w Writer) Text(s string) Writer {
	s = s[:min(len(s), 1<<15-1)]
	return Writer{append(w.Uint16(uint16(len(s))).b, s...), w.start}
}

// Texts appends a list of strings.
func (w Writer) Texts(list []string) Writer {
	w = w.Count(len(list))
	for _, s := range list {
		w = w.Text(s)
	}
	return w
}

// Properties appends a map.
func (w Writer) Properties(ps Properties) Writer {
	w = w.Count(len(ps))
	for _, p := range ps {
		w = w.Text(p.Key).Text(p.Value)
	}
	return w
}

// Uint64s appends 64-bit integers.
func (w Writer) Uint64s(list []uint64) Writer {
	b := slices.Grow(w.b, 8*len(list))
	for _, v := range list {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return Writer{b, w.start}
}
