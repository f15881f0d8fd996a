package encoding

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"maps"
	"math"
	"slices"
)

// Go types for the AMQP types that have no built-in equivalent.
type (
	// Symbol is a symbol.
	Symbol string
	// Char is a char.
	Char rune
	// Timestamp is a timestamp in milliseconds since 1970.
	Timestamp int64
	// UUID is a uuid.
	UUID [16]byte
	// Decimal32 is the encoding of a decimal32.
	Decimal32 [4]byte
	// Decimal64 is the encoding of a decimal64.
	Decimal64 [8]byte
	// Decimal128 is the encoding of a decimal128.
	Decimal128 [16]byte
	// Map is a map. It keeps the order of its entries, and allows keys of any type.
	Map []Pair
)

// Pair is an entry of a [Map].
type Pair struct{ Key, Value any }

// Array is an array. All its values have the same type.
type Array struct {
	Descriptor any // of every element, or nil
	Type       Type
	Values     []any
}

// Described is a value with a descriptor, which is normally a uint64 or a [Symbol].
type Described struct{ Descriptor, Value any }

// Get returns the value for a string or symbol key.
func (m Map) Get(key string) (any, bool) {
	for _, p := range m {
		if p.Key == key || p.Key == Symbol(key) {
			return p.Value, true
		}
	}
	return nil, false
}

// AppendText appends the UUID in its usual form, with hyphens and lowercase digits.
func (u UUID) AppendText(b []byte) ([]byte, error) {
	b = hex.AppendEncode(b, u[:4])
	for _, group := range [...][]byte{u[4:6], u[6:8], u[8:10], u[10:]} {
		b = hex.AppendEncode(append(b, '-'), group)
	}
	return b, nil
}

// Decode validates the value and returns a copy of it as one of these Go types: nil, bool, uint8, uint16, uint32,
// uint64, int8, int16, int32, int64, float32, float64, []byte, string, []any for a list, or a type from this file.
//
// The result can take about 50 times the memory of its encoding, so limit the size of untrusted input first.
func (v Value) Decode() (any, error) {
	if err := v.Validate(); err != nil {
		return nil, err
	}
	return v.decode(), nil
}

func (v Value) decode() any {
	if v.IsDescribed() {
		descriptor, value := v.Described()
		return Described{descriptor.decode(), value.decode()}
	}
	switch v.Type() {
	case TypeList:
		r := v.Elements()
		return r.decodeAll()
	case TypeMap:
		r := v.Elements()
		m := make(Map, r.Len()/2)
		for i := range m {
			m[i] = Pair{r.Next().decode(), r.Next().decode()}
		}
		return m
	case TypeArray:
		r := v.Elements()
		descriptor, _ := r.element.Described()
		r.element.descriptors = nil
		return Array{descriptor.decode(), r.element.Type(), r.decodeAll()}
	}
	return v.decodeSimple()
}

func (r *Reader) decodeAll() []any {
	values := make([]any, r.Len())
	for i := range values {
		values[i] = r.Next().decode()
	}
	return values
}

func (v Value) decodeSimple() any {
	switch v.Type() {
	case TypeBool:
		b, _ := v.Bool()
		return b
	case TypeUbyte:
		return v.data[0]
	case TypeUshort:
		return uint16(unsigned(v.data))
	case TypeUint:
		return uint32(unsigned(v.data))
	case TypeUlong:
		return unsigned(v.data)
	case TypeByte:
		return int8(v.data[0])
	case TypeShort:
		return int16(signed(v.data))
	case TypeInt:
		return int32(signed(v.data))
	case TypeLong:
		return signed(v.data)
	case TypeFloat:
		return math.Float32frombits(uint32(unsigned(v.data)))
	case TypeDouble:
		return math.Float64frombits(unsigned(v.data))
	case TypeDecimal32:
		return Decimal32(v.data)
	case TypeDecimal64:
		return Decimal64(v.data)
	case TypeDecimal128:
		return Decimal128(v.data)
	case TypeChar:
		return Char(signed(v.data))
	case TypeTimestamp:
		return Timestamp(signed(v.data))
	case TypeUUID:
		return UUID(v.data)
	case TypeBinary:
		return bytes.Clone(v.data)
	case TypeString:
		return string(v.data)
	case TypeSymbol:
		return Symbol(v.data)
	}
	return nil
}

// AppendAny appends a value of any type that [Value.Decode] returns. It also accepts a [Value], an int (as a long),
// a []string or []Symbol (as an array), and a map[string]any (with sorted string keys). Other types are an error.
func AppendAny(b []byte, value any) (_ []byte, err error) {
	switch v := value.(type) {
	case Value:
		return AppendValue(b, v), nil
	case []string:
		return AppendStringArray(b, v), nil
	case []Symbol:
		return AppendSymbolArray(b, v), nil
	case Array:
		return appendArray(b, v)
	case Described:
		return appendAll(append(b, codeDescribed), v.Descriptor, v.Value)
	case []any:
		b, start := BeginCompound(b)
		if b, err = appendAll(b, v...); err != nil {
			return nil, err
		}
		return EndList(b, start, len(v)), nil
	case Map:
		b, start := BeginCompound(b)
		for _, p := range v {
			if b, err = appendAll(b, p.Key, p.Value); err != nil {
				return nil, err
			}
		}
		return EndMap(b, start, len(v)), nil
	case map[string]any:
		m := make(Map, 0, len(v))
		for _, key := range slices.Sorted(maps.Keys(v)) {
			m = append(m, Pair{key, v[key]})
		}
		return AppendAny(b, m)
	}
	return appendSimple(b, value)
}

func appendAll(b []byte, values ...any) (_ []byte, err error) {
	for _, v := range values {
		if b, err = AppendAny(b, v); err != nil {
			return nil, err
		}
	}
	return b, nil
}

func appendSimple(b []byte, value any) ([]byte, error) {
	switch v := value.(type) {
	case nil:
		return AppendNull(b), nil
	case bool:
		return AppendBool(b, v), nil
	case uint8:
		return AppendUbyte(b, v), nil
	case uint16:
		return AppendUshort(b, v), nil
	case uint32:
		return AppendUint(b, v), nil
	case uint64:
		return AppendUlong(b, v), nil
	case int8:
		return AppendByte(b, v), nil
	case int16:
		return AppendShort(b, v), nil
	case int32:
		return AppendInt(b, v), nil
	case int64:
		return AppendLong(b, v), nil
	case int:
		return AppendLong(b, int64(v)), nil
	case float32:
		return AppendFloat(b, v), nil
	case float64:
		return AppendDouble(b, v), nil
	case Decimal32:
		return append(append(b, codeDecimal32), v[:]...), nil
	case Decimal64:
		return append(append(b, codeDecimal64), v[:]...), nil
	case Decimal128:
		return append(append(b, codeDecimal128), v[:]...), nil
	case Char:
		return AppendChar(b, rune(v)), nil
	case Timestamp:
		return AppendTimestamp(b, int64(v)), nil
	case UUID:
		return AppendUUID(b, v), nil
	case []byte:
		return AppendBinary(b, v), nil
	case string:
		return AppendString(b, v), nil
	case Symbol:
		return AppendSymbol(b, v), nil
	}
	return nil, fmt.Errorf("cannot encode a Go value of type %T as AMQP", value)
}

func appendArray(b []byte, a Array) (_ []byte, err error) {
	b, start := BeginCompound(b)
	if a.Descriptor != nil {
		if b, err = AppendAny(append(b, codeDescribed), a.Descriptor); err != nil {
			return nil, err
		}
	}
	b = append(b, types[a.Type].codes[0])
	var encoded []byte
	for _, value := range a.Values {
		if encoded, err = AppendAny(encoded[:0], value); err != nil {
			return nil, err
		}
		v, _, err := Cut(encoded)
		if err != nil || v.Type() != a.Type || v.IsDescribed() {
			return nil, fmt.Errorf("cannot encode a Go value of type %T in an array of %s", value, a.Type)
		}
		b = appendArrayElement(b, v)
	}
	return endCompound(b, start, codeArray8, len(a.Values)), nil
}

// appendArrayElement appends v without a constructor, in the widest encoding of its type.
func appendArrayElement(b []byte, v Value) []byte {
	switch v.Type() {
	case TypeBool:
		if v.code == codeTrue {
			return append(b, 1)
		}
		return append(b, 0)
	case TypeUint:
		return binary.BigEndian.AppendUint32(b, uint32(unsigned(v.data)))
	case TypeUlong:
		return binary.BigEndian.AppendUint64(b, unsigned(v.data))
	case TypeInt:
		return binary.BigEndian.AppendUint32(b, uint32(signed(v.data)))
	case TypeLong:
		return binary.BigEndian.AppendUint64(b, uint64(signed(v.data)))
	case TypeBinary, TypeString, TypeSymbol:
		b = binary.BigEndian.AppendUint32(b, uint32(len(v.data)))
	case TypeList, TypeMap, TypeArray:
		width := formats[v.code].width
		count, elements := unsigned(v.data[:width]), v.data[width:]
		b = binary.BigEndian.AppendUint32(b, uint32(len(elements)+4))
		return append(binary.BigEndian.AppendUint32(b, uint32(count)), elements...)
	}
	return append(b, v.data...)
}
