package interop

import (
	"encoding/binary"
	"math"
	"strconv"
	"unicode/utf8"

	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/wire"
)

// appendField converts v and appends it to a field table at the given depth. It omits a field whose name or value
// AMQP 0-9-1 cannot represent.
func appendField(t, name []byte, v encoding.Value, depth int) []byte {
	if !isShortString(name) {
		return t
	}
	if b, ok := appendValue(append(append(t, byte(len(name))), name...), v, depth); ok {
		return b
	}
	return t
}

// TableValue converts an AMQP 1.0 value, which must have been validated, to the value of a 0-9-1 field. It returns
// false if AMQP 0-9-1 cannot represent the value.
func TableValue(v encoding.Value) (wire.Value, bool) {
	b, _ := appendValue(nil, v, 1)
	converted, _, ok := wire.Array(b).Next()
	return converted, ok
}

// integerTypes lists the 0-9-1 type and the width in bytes of each AMQP 1.0 integer type.
var integerTypes = [...]struct{ typ, width byte }{
	encoding.TypeUbyte: {wire.TypeUint8, 1}, encoding.TypeByte: {wire.TypeInt8, 1},
	encoding.TypeUshort: {wire.TypeUint16, 2}, encoding.TypeShort: {wire.TypeInt16, 2},
	encoding.TypeUint: {wire.TypeUint32, 4}, encoding.TypeInt: {wire.TypeInt32, 4},
	encoding.TypeUlong: {wire.TypeInt64, 8}, encoding.TypeLong: {wire.TypeInt64, 8},
}

// appendValue appends the 0-9-1 type and encoding of v, without its descriptors. If there is no such encoding, it
// returns b and false.
func appendValue(b []byte, v encoding.Value, depth int) (_ []byte, ok bool) {
	if text, ok := v.Bytes(); ok {
		return appendLongString(b, text), true
	}
	var scratch [36]byte
	if n, ok := v.Int(); ok {
		t := integerTypes[v.Type()]
		return append(append(b, t.typ), binary.BigEndian.AppendUint64(scratch[:0], uint64(n))[8-t.width:]...), true
	}
	switch v.Type() {
	case encoding.TypeNull:
		return append(b, wire.TypeVoid), true
	case encoding.TypeBool:
		set, _ := v.Bool()
		return append(b, wire.TypeBool, flag(set, 1)), true
	case encoding.TypeUlong: // too large for a signed integer
		n, _ := v.Uint()
		return appendLongString(b, strconv.AppendUint(scratch[:0], n, 10)), true
	case encoding.TypeFloat, encoding.TypeDouble:
		f, _ := v.Float()
		if math.IsNaN(f) || math.IsInf(f, 0) {
			return b, false
		}
		if v.Type() == encoding.TypeFloat {
			return binary.BigEndian.AppendUint32(append(b, wire.TypeFloat), math.Float32bits(float32(f))), true
		}
		return binary.BigEndian.AppendUint64(append(b, wire.TypeDouble), math.Float64bits(f)), true
	case encoding.TypeTimestamp:
		if ms, _ := v.Timestamp(); ms >= 0 && ms <= maxTimestamp {
			return binary.BigEndian.AppendUint64(append(b, wire.TypeTimestamp), uint64(ms/1000)), true
		}
	case encoding.TypeChar:
		c, _ := v.Char()
		return appendLongString(b, utf8.AppendRune(scratch[:0], c)), true
	case encoding.TypeUUID:
		id, _ := v.UUID()
		text, _ := id.AppendText(scratch[:0])
		return appendLongString(b, text), true
	case encoding.TypeList, encoding.TypeArray, encoding.TypeMap:
		if depth < wire.TableDepthMax {
			return appendCompound(b, v, depth+1), true
		}
	}
	return b, false
}

// maxTimestamp is the last millisecond of the year 9999. Some 0-9-1 clients fail to decode a later time in a header.
const maxTimestamp = 253402300799999

func appendLongString(b, text []byte) []byte {
	return append(binary.BigEndian.AppendUint32(append(b, wire.TypeString), uint32(len(text))), text...)
}

func appendCompound(b []byte, v encoding.Value, depth int) []byte {
	b = append(b, wire.TypeArray, 0, 0, 0, 0)
	start := len(b)
	r := v.Elements()
	if v.Type() == encoding.TypeMap {
		b[start-5] = wire.TypeTable
		for r.More() {
			name, ok := r.Next().Bytes()
			if value := r.Next(); ok {
				b = appendField(b, name, value, depth)
			}
		}
	}
	for r.More() {
		b, _ = appendValue(b, r.Next(), depth)
	}
	binary.BigEndian.PutUint32(b[start-4:], uint32(len(b)-start))
	return b
}
