package encoding

import (
	"encoding/binary"
	"math"
)

// Value is an encoded value. It refers to the buffer that it was read from. The zero Value is null.
//
// The accessors ignore descriptors. Their last result reports whether the value has the requested type.
type Value struct {
	descriptors []byte // the constructor without its format code
	data        []byte // without the size field
	code        byte
}

// Cut returns the value at the start of b and the bytes that follow it. It does not examine the elements of a list,
// map or array: a [Reader] checks each element that it returns, and [Value.Validate] checks all of them.
func Cut(b []byte) (v Value, rest []byte, err error) {
	if rest, err = v.cutConstructor(b); err == nil {
		v.data, rest, err = cutData(v.code, rest)
	}
	if err != nil {
		return Value{}, nil, err
	}
	return v, rest, nil
}

func (v *Value) cutConstructor(b []byte) (rest []byte, err error) {
	rest = b
	for n := 0; len(rest) > 1 && rest[0] == codeDescribed; n++ {
		if n == MaxDepth {
			return nil, errDepth
		}
		if f := formats[rest[1]]; !f.valid || f.typ >= TypeList {
			return nil, errDescriptor
		}
		if _, rest, err = cutData(rest[1], rest[2:]); err != nil {
			return nil, err
		}
	}
	if len(rest) == 0 || rest[0] == codeDescribed {
		return nil, errTruncated
	}
	if !formats[rest[0]].valid {
		return nil, errorf("unknown AMQP format code 0x%02x", rest[0])
	}
	v.descriptors, v.code = b[:len(b)-len(rest)], rest[0]
	return rest[1:], nil
}

func cutData(code byte, b []byte) (data, rest []byte, err error) {
	start, end := extent(code, b)
	if end > uint64(len(b)) {
		return nil, nil, errTruncated
	}
	return b[start:end:end], b[end:], nil
}

// extent returns the position of the data in b, which follows a format code. If b is truncated, end exceeds its length.
func extent(code byte, b []byte) (start, end uint64) {
	f := formats[code]
	width := uint64(f.width)
	switch {
	case !f.sized || width > uint64(len(b)):
		return 0, width
	case width == 1:
		return 1, 1 + uint64(b[0])
	}
	return 4, 4 + uint64(binary.BigEndian.Uint32(b))
}

// unsigned decodes a big-endian integer of 0, 1, 2, 4 or 8 bytes.
func unsigned(b []byte) uint64 {
	switch len(b) {
	case 1:
		return uint64(b[0])
	case 2:
		return uint64(binary.BigEndian.Uint16(b))
	case 4:
		return uint64(binary.BigEndian.Uint32(b))
	case 8:
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

func signed(b []byte) int64 {
	shift := 64 - 8*len(b)
	return int64(unsigned(b)) << shift >> shift
}

// Type returns the value's type. For a described value, this is the type of the value that is described.
func (v Value) Type() Type { return formats[v.code].typ }

// IsNull reports whether the value is null and has no descriptor.
func (v Value) IsNull() bool { return v.Type() == TypeNull && len(v.descriptors) == 0 }

// IsDescribed reports whether the value has a descriptor.
func (v Value) IsDescribed() bool { return len(v.descriptors) > 0 }

// Described returns the value's descriptor and the value without it. If there is none, the descriptor is null.
func (v Value) Described() (descriptor, value Value) {
	if len(v.descriptors) > 0 {
		descriptor.code = v.descriptors[1]
		descriptor.data, v.descriptors, _ = cutData(descriptor.code, v.descriptors[2:]) // checked by Cut
	}
	return descriptor, v
}

// Bool returns a boolean.
func (v Value) Bool() (value, ok bool) {
	return v.code == codeTrue || v.code == codeBool && v.data[0] != 0, v.Type() == TypeBool
}

// Uint returns a ubyte, ushort, uint or ulong.
func (v Value) Uint() (uint64, bool) {
	if t := v.Type(); t < TypeUbyte || t > TypeUlong {
		return 0, false
	}
	return unsigned(v.data), true
}

// Int returns an integer of any type, signed or unsigned, if it fits into an int64.
func (v Value) Int() (int64, bool) {
	if t := v.Type(); t >= TypeByte && t <= TypeLong {
		return signed(v.data), true
	}
	if n, ok := v.Uint(); ok && n <= math.MaxInt64 {
		return int64(n), true
	}
	return 0, false
}

// Float returns a float or a double.
func (v Value) Float() (float64, bool) {
	switch v.code {
	case codeFloat:
		return float64(math.Float32frombits(uint32(unsigned(v.data)))), true
	case codeDouble:
		return math.Float64frombits(unsigned(v.data)), true
	}
	return 0, false
}

// Timestamp returns a timestamp in milliseconds since 1970.
func (v Value) Timestamp() (int64, bool) {
	if v.code != codeTimestamp {
		return 0, false
	}
	return signed(v.data), true
}

// Char returns a char.
func (v Value) Char() (rune, bool) {
	if v.code != codeChar {
		return 0, false
	}
	return rune(signed(v.data)), true
}

// UUID returns a uuid.
func (v Value) UUID() (UUID, bool) {
	if v.code != codeUUID {
		return UUID{}, false
	}
	return UUID(v.data), true
}

// Text returns the bytes of a string or symbol. It does not check that they are valid UTF-8.
func (v Value) Text() ([]byte, bool) {
	if t := v.Type(); t != TypeString && t != TypeSymbol {
		return nil, false
	}
	return v.data, true
}

// Bytes returns the bytes of a binary, string or symbol.
func (v Value) Bytes() ([]byte, bool) {
	if t := v.Type(); t < TypeBinary || t > TypeSymbol {
		return nil, false
	}
	return v.data, true
}

// Is reports whether the value is a string or symbol that equals s.
func (v Value) Is(s string) bool {
	text, ok := v.Text()
	return ok && string(text) == s
}

// Get returns the value that a map has for a string or symbol key. The result ok is false if there is no such key,
// and if v is not a well-formed map.
func (v Value) Get(key string) (value Value, ok bool) {
	for k, value := range v.Pairs {
		if k.Is(key) {
			return value, true
		}
	}
	return Value{}, false
}

// Pairs iterates over the keys and values of a map. It yields nothing for other types, and stops at a malformed
// element.
func (v Value) Pairs(yield func(key, value Value) bool) {
	if v.Type() != TypeMap {
		return
	}
	for r := v.Elements(); r.More(); {
		if key, value := r.Next(), r.Next(); r.err != nil || !yield(key, value) {
			return
		}
	}
}

// Items iterates over the elements of a list or array. It yields nothing for null, and any other value once, because
// a field that allows multiple values may contain a single one. It stops at a malformed element.
func (v Value) Items(yield func(Value) bool) {
	if t := v.Type(); t != TypeList && t != TypeArray {
		if !v.IsNull() {
			yield(v)
		}
		return
	}
	for r := v.Elements(); r.More(); {
		if item := r.Next(); r.err != nil || !yield(item) {
			return
		}
	}
}

// Validate checks all elements of a list, map or array recursively, and enforces [MaxDepth] and [MaxEmptyElements].
// Call it before walking an untrusted value recursively.
func (v Value) Validate() error {
	empty := 0
	return v.validate(1, &empty)
}

func (v Value) validate(depth int, empty *int) error {
	if v.Type() < TypeList {
		return nil
	}
	if depth > MaxDepth {
		return errDepth
	}
	r := v.Elements()
	if r.hasEmptyElements() {
		if *empty += r.count; *empty > MaxEmptyElements {
			return errEmpty
		}
	}
	for r.skipSimple(); r.More(); r.skipSimple() {
		if element := r.Next(); element.Type() >= TypeList {
			if err := element.validate(depth+1, empty); err != nil {
				return err
			}
		}
	}
	if r.err == nil && len(r.rest) > 0 {
		return errTrailing
	}
	return r.err
}
