package encoding

import (
	"encoding/binary"
	"math"
)

// The functions in this file append the shortest encoding of a value to b, and return the extended buffer.

// AppendNull appends null.
func AppendNull(b []byte) []byte { return append(b, codeNull) }

// AppendBool appends a boolean.
func AppendBool(b []byte, v bool) []byte {
	if v {
		return append(b, codeTrue)
	}
	return append(b, codeFalse)
}

// AppendUbyte appends a ubyte.
func AppendUbyte(b []byte, v uint8) []byte { return append(b, codeUbyte, v) }

// AppendUshort appends a ushort.
func AppendUshort(b []byte, v uint16) []byte { return append(b, codeUshort, byte(v>>8), byte(v)) }

// AppendUint appends a uint.
func AppendUint(b []byte, v uint32) []byte {
	switch {
	case v == 0:
		return append(b, codeUint0)
	case v <= math.MaxUint8:
		return append(b, codeSmallUint, byte(v))
	}
	return append32(b, codeUint, v)
}

// AppendUlong appends a ulong.
func AppendUlong(b []byte, v uint64) []byte {
	switch {
	case v == 0:
		return append(b, codeUlong0)
	case v <= math.MaxUint8:
		return append(b, codeSmallUlong, byte(v))
	}
	return append64(b, codeUlong, v)
}

// AppendByte appends a byte, which is signed.
func AppendByte(b []byte, v int8) []byte { return append(b, codeByte, byte(v)) }

// AppendShort appends a short.
func AppendShort(b []byte, v int16) []byte { return append(b, codeShort, byte(v>>8), byte(v)) }

// AppendInt appends an int.
func AppendInt(b []byte, v int32) []byte {
	if v == int32(int8(v)) {
		return append(b, codeSmallInt, byte(v))
	}
	return append32(b, codeInt, uint32(v))
}

// AppendLong appends a long.
func AppendLong(b []byte, v int64) []byte {
	if v == int64(int8(v)) {
		return append(b, codeSmallLong, byte(v))
	}
	return append64(b, codeLong, uint64(v))
}

// AppendFloat appends a float.
func AppendFloat(b []byte, v float32) []byte { return append32(b, codeFloat, math.Float32bits(v)) }

// AppendDouble appends a double.
func AppendDouble(b []byte, v float64) []byte { return append64(b, codeDouble, math.Float64bits(v)) }

// AppendChar appends a char.
func AppendChar(b []byte, v rune) []byte { return append32(b, codeChar, uint32(v)) }

// AppendTimestamp appends a timestamp, given in milliseconds since 1970.
func AppendTimestamp(b []byte, ms int64) []byte { return append64(b, codeTimestamp, uint64(ms)) }

// AppendUUID appends a uuid.
func AppendUUID(b []byte, v UUID) []byte { return append(append(b, codeUUID), v[:]...) }

// AppendBinary appends a binary.
func AppendBinary[T ~string | ~[]byte](b []byte, v T) []byte {
	return append(appendSize(b, codeBinary8, len(v)), v...)
}

// AppendString appends a string.
func AppendString[T ~string | ~[]byte](b []byte, v T) []byte {
	return append(appendSize(b, codeString8, len(v)), v...)
}

// AppendSymbol appends a symbol.
func AppendSymbol[T ~string | ~[]byte](b []byte, v T) []byte {
	return append(appendSize(b, codeSymbol8, len(v)), v...)
}

// AppendStringPrefix appends the start of a string of size bytes. The caller appends those bytes.
func AppendStringPrefix(b []byte, size int) []byte { return appendSize(b, codeString8, size) }

// AppendDescriptor appends a numeric descriptor. The caller appends the value that it describes.
func AppendDescriptor(b []byte, d Descriptor) []byte {
	if d <= math.MaxUint8 {
		return append(b, codeDescribed, codeSmallUlong, byte(d))
	}
	return append64(append(b, codeDescribed), codeUlong, uint64(d))
}

// AppendValue appends v with its descriptors, in the encoding in which it was read.
func AppendValue(b []byte, v Value) []byte {
	if v.code == 0 {
		return AppendNull(b)
	}
	b = append(b, v.descriptors...)
	switch f := formats[v.code]; {
	case !f.sized:
		b = append(b, v.code)
	case f.width == 1:
		b = append(b, v.code, byte(len(v.data)))
	default:
		b = append32(b, v.code, uint32(len(v.data)))
	}
	return append(b, v.data...)
}

// AppendSymbolArray appends an array of symbols.
func AppendSymbolArray[T ~string | ~[]byte](b []byte, items []T) []byte {
	return appendTextArray(b, codeSymbol8, items)
}

// AppendStringArray appends an array of strings.
func AppendStringArray[T ~string | ~[]byte](b []byte, items []T) []byte {
	return appendTextArray(b, codeString8, items)
}

func appendTextArray[T ~string | ~[]byte](b []byte, code byte, items []T) []byte {
	for _, item := range items {
		if len(item) > math.MaxUint8 {
			code |= wide
		}
	}
	b, start := BeginCompound(b)
	b = append(b, code)
	for _, item := range items {
		if code&wide != 0 {
			b = binary.BigEndian.AppendUint32(b, uint32(len(item)))
		} else {
			b = append(b, byte(len(item)))
		}
		b = append(b, item...)
	}
	return endCompound(b, start, codeArray8, len(items))
}

// compoundPrefix is the length of the format code, size and count of a list, map or array in its long encoding.
const compoundPrefix = 9

// BeginCompound starts a list or map. The caller appends the elements, and then passes start to [EndList],
// [EndFields] or [EndMap]. Those functions may move the elements within the buffer.
func BeginCompound(b []byte) (_ []byte, start int) {
	return append(b, 0, 0, 0, 0, 0, 0, 0, 0, 0), len(b)
}

// EndList completes a list of count elements.
func EndList(b []byte, start, count int) []byte {
	if count == 0 {
		return append(b[:start], codeList0)
	}
	return endCompound(b, start, codeList8, count)
}

// EndFields completes a list of fields. It counts the elements and removes trailing nulls.
func EndFields(b []byte, start int) []byte {
	count, end := 0, start+compoundPrefix
	for n, rest := 1, b[end:]; len(rest) > 0; n++ {
		null := rest[0] == codeNull
		if _, rest, _ = Cut(rest); !null {
			count, end = n, len(b)-len(rest)
		}
	}
	return EndList(b[:end], start, count)
}

// EndMap completes a map with the given number of key-value pairs.
func EndMap(b []byte, start, pairs int) []byte { return endCompound(b, start, codeMap8, 2*pairs) }

func endCompound(b []byte, start int, code byte, count int) []byte {
	elements := b[start+compoundPrefix:]
	if len(elements) < math.MaxUint8 && count <= math.MaxUint8 {
		return append(append(b[:start], code, byte(len(elements)+1), byte(count)), elements...)
	}
	b[start] = code | wide
	binary.BigEndian.PutUint32(b[start+1:], uint32(len(elements)+4))
	binary.BigEndian.PutUint32(b[start+5:], uint32(count))
	return b
}

func appendSize(b []byte, code byte, size int) []byte {
	if size <= math.MaxUint8 {
		return append(b, code, byte(size))
	}
	return append32(b, code|wide, uint32(size))
}

func append32(b []byte, code byte, v uint32) []byte {
	return append(b, code, byte(v>>24), byte(v>>16), byte(v>>8), byte(v))
}

func append64(b []byte, code byte, v uint64) []byte {
	return binary.BigEndian.AppendUint64(append(b, code), v)
}
