package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// Number names a field of a value: 1 or more, in ascending order, and never reused.
type Number uint32

const (
	typeVarint = 0
	typeFixed  = 1
	typeBytes  = 2
)

// depthMax is how deep values may stand in each other.
const depthMax = 16

var (
	errShort = errors.New("unexpected end of data")
	errRange = errors.New("value out of range")
	errType  = errors.New("field has an unexpected wire type")
	errOrder = errors.New("fields are out of order")
	errDeep  = errors.New("values are nested too deeply")
)

// Coder walks over the fields of a value and either writes them or sets them. After an error
// it goes on with nothing left to read, so that a walk ends by itself.
type Coder struct {
	b     []byte // writing: what was written; reading: what is left
	read  bool
	err   error
	depth int

	// Reading: the next field, whose tag was read. 0: none is known.
	next Number
	kind uint8
	last Number
}

// Append appends the fields of a value to dst.
func Append(dst []byte, fields func(*Coder)) []byte { return new(Coder).Append(dst, fields) }

// Decode sets the fields that b has, all of it. What is read as bytes aliases b.
func Decode(b []byte, fields func(*Coder)) error { return new(Coder).Decode(b, fields) }

// Append does the same without an allocation, for those who keep a Coder.
func (c *Coder) Append(dst []byte, fields func(*Coder)) []byte {
	*c = Coder{b: dst}
	fields(c)
	return c.b
}

// Decode likewise.
func (c *Coder) Decode(b []byte, fields func(*Coder)) error {
	*c = Coder{b: b, read: true}
	fields(c)
	return c.end()
}

// Reading reports whether the walk sets the fields.
func (c *Coder) Reading() bool { return c.read }

// Fail ends reading with an error: a value that cannot be.
func (c *Coder) Fail(err error) {
	if c.err == nil && c.read {
		c.err = err
	}
	if c.read {
		c.b, c.next = nil, 0
	}
}

// end skips the fields that nobody asked for.
func (c *Coder) end() error {
	for c.peek() {
		c.skip()
	}
	return c.err
}

// peek reads the next tag, if there is one and it is not read yet.
func (c *Coder) peek() bool {
	if c.next != 0 {
		return true
	}
	if len(c.b) == 0 {
		return false
	}
	tag := c.varint()
	if c.err != nil {
		return false
	}
	c.kind = uint8(tag & 7)
	if tag>>3 == 0 || tag>>3 > 1<<29 || c.kind > typeBytes {
		c.Fail(fmt.Errorf("invalid field tag (number %d, type %d)", tag>>3, c.kind))
		return false
	}
	if c.next = Number(tag >> 3); c.next < c.last {
		c.Fail(errOrder)
		return false
	}
	c.last = c.next
	return true
}

// skip passes over the field whose tag was read.
func (c *Coder) skip() {
	c.next = 0
	switch c.kind {
	case typeVarint:
		c.varint()
	case typeFixed:
		c.take(8)
	default:
		c.take(c.varint())
	}
}

// at reports whether field n is next, of that type; fields before it are skipped.
func (c *Coder) at(n Number, kind uint8) bool {
	for c.peek() && c.next < n {
		c.skip()
	}
	if c.next != n {
		return false
	}
	if c.kind != kind {
		c.Fail(errType)
		return false
	}
	c.next = 0
	return true
}

func (c *Coder) varint() uint64 {
	v, n := binary.Uvarint(c.b)
	switch {
	case n == 0:
		c.Fail(errShort)
		return 0
	case n < 0:
		c.Fail(errRange)
		return 0
	}
	c.b = c.b[n:]
	return v
}

func (c *Coder) take(n uint64) []byte {
	if n > uint64(len(c.b)) {
		c.Fail(errShort)
		return nil
	}
	b := c.b[:n:n]
	c.b = c.b[n:]
	return b
}

func (c *Coder) tag(n Number, kind uint8) {
	c.b = binary.AppendUvarint(c.b, uint64(n)<<3|uint64(kind))
}

// Uint is an unsigned number.
func Uint[T ~uint8 | ~uint16 | ~uint32 | ~uint64](c *Coder, n Number, p *T) {
	if !c.read {
		if *p != 0 {
			c.tag(n, typeVarint)
			c.b = binary.AppendUvarint(c.b, uint64(*p))
		}
		return
	}
	if !c.at(n, typeVarint) {
		return
	}
	v := c.varint()
	if uint64(T(v)) != v {
		c.Fail(errRange)
		return
	}
	*p = T(v)
}

// Int is a number that may be negative.
func Int[T ~int | ~int32 | ~int64](c *Coder, n Number, p *T) {
	u := uint64(*p)<<1 ^ uint64(int64(*p)>>63)
	Uint(c, n, &u)
	if !c.read {
		return
	}
	v := int64(u>>1) ^ -int64(u&1)
	if int64(T(v)) != v {
		c.Fail(errRange)
		return
	}
	*p = T(v)
}

// Name is a random number of 64 bits.
func Name[T ~uint64](c *Coder, n Number, p *T) {
	if !c.read {
		if *p != 0 {
			c.tag(n, typeFixed)
			c.b = binary.LittleEndian.AppendUint64(c.b, uint64(*p))
		}
		return
	}
	if c.at(n, typeFixed) {
		if b := c.take(8); b != nil {
			*p = T(binary.LittleEndian.Uint64(b))
		}
	}
}

// Flag is true or false.
func (c *Coder) Flag(n Number, p *bool) {
	v := uint8(0)
	if *p {
		v = 1
	}
	if Uint(c, n, &v); c.read { // what is written may be shared
		*p = v != 0
	}
}

// Bytes aliases what is read. Empty bytes are as good as none.
func (c *Coder) Bytes(n Number, p *[]byte) {
	if !c.read {
		if len(*p) > 0 {
			c.tag(n, typeBytes)
			c.b = binary.AppendUvarint(c.b, uint64(len(*p)))
			c.b = append(c.b, *p...)
		}
		return
	}
	if c.at(n, typeBytes) {
		*p = c.take(c.varint())
	}
}

// Text is a string.
func (c *Coder) Text(n Number, p *string) {
	if !c.read {
		if *p != "" {
			c.tag(n, typeBytes)
			c.b = binary.AppendUvarint(c.b, uint64(len(*p)))
			c.b = append(c.b, *p...)
		}
		return
	}
	if c.at(n, typeBytes) {
		*p = string(c.take(c.varint()))
	}
}

// value is one value with fields of its own, present also if all of them are zero.
func value[T any](c *Coder, n Number, p *T, fields func(*T, *Coder)) {
	if !c.read {
		c.tag(n, typeBytes)
		at := len(c.b)
		fields(p, c)
		size := uint64(len(c.b) - at)
		var room [binary.MaxVarintLen64]byte
		k := binary.PutUvarint(room[:], size)
		c.b = append(c.b, room[:k]...)
		copy(c.b[at+k:], c.b[at:len(c.b)-k])
		copy(c.b[at:], room[:k])
		return
	}
	b := c.take(c.varint())
	if c.depth >= depthMax {
		c.Fail(errDeep)
		return
	}
	outer := *c // a second Coder would escape to the heap
	*c = Coder{b: b, read: true, err: c.err, depth: c.depth + 1}
	fields(p, c)
	err := c.end()
	*c = outer
	if err != nil {
		c.Fail(err)
	}
}

// Value is a value that may be absent.
func Value[T any](c *Coder, n Number, p **T, fields func(*T, *Coder)) {
	if !c.read {
		if *p != nil {
			value(c, n, *p, fields)
		}
		return
	}
	if c.at(n, typeBytes) {
		*p = new(T)
		value(c, n, *p, fields)
	}
}

// List is values of one type, in their order. Each takes two bytes at least, which bounds what a
// list may allocate.
func List[T any](c *Coder, n Number, p *[]T, fields func(*T, *Coder)) {
	if !c.read {
		for i := range *p {
			value(c, n, &(*p)[i], fields)
		}
		return
	}
	for c.at(n, typeBytes) {
		var zero T
		*p = append(*p, zero)
		value(c, n, &(*p)[len(*p)-1], fields)
	}
}

// Uints is unsigned numbers, in their order.
func Uints[T ~uint32 | ~uint64](c *Coder, n Number, p *[]T) {
	if !c.read {
		for _, v := range *p {
			c.tag(n, typeVarint)
			c.b = binary.AppendUvarint(c.b, uint64(v))
		}
		return
	}
	for c.at(n, typeVarint) {
		v := c.varint()
		if uint64(T(v)) != v {
			c.Fail(errRange)
			return
		}
		*p = append(*p, T(v))
	}
}

// Texts is strings, in their order.
func (c *Coder) Texts(n Number, p *[]string) {
	if !c.read {
		for _, v := range *p {
			c.tag(n, typeBytes)
			c.b = binary.AppendUvarint(c.b, uint64(len(v)))
			c.b = append(c.b, v...)
		}
		return
	}
	for c.at(n, typeBytes) {
		*p = append(*p, string(c.take(c.varint())))
	}
}
