package wire

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// LostTypes returns the types that a conversion to JSON and back would change, or nil if there are none. The result
// has the shape of the table: a type name for a single value, a map for a table, and a list for an array.
func (t Table) LostTypes() (types map[string]any) {
	for name, v, rest, ok := t.Next(); ok; name, v, rest, ok = rest.Next() {
		delete(types, string(name)) // as in Any, the last field with a name counts
		if lost := v.lostTypes(); lost != nil {
			if types == nil {
				types = map[string]any{}
			}
			types[string(name)] = lost
		}
	}
	return types
}

func (v Value) lostTypes() any {
	switch v.Type {
	case TypeVoid, TypeBool, TypeString, TypeInt64, TypeInt64Spec:
		return nil
	case TypeTable:
		if types := Table(v.Raw).LostTypes(); types != nil {
			return types
		}
		return nil
	case TypeArray:
		var types []any
		found := false
		for element, rest, ok := Array(v.Raw).Next(); ok; element, rest, ok = rest.Next() {
			types = append(types, element.lostTypes())
			found = found || types[len(types)-1] != nil
		}
		if found {
			return types
		}
		return nil
	}
	return v.TypeName()
}

// WithTypes converts the values of a table that came from JSON to the given types, which have the form of LostTypes.
// It ignores the types of fields that the table does not have.
func (t Table) WithTypes(types map[string]any) (out Table, err error) {
	for name, v, rest, ok := t.Next(); ok; name, v, rest, ok = rest.Next() {
		if v, err = v.withTypes(types[string(name)]); err != nil {
			return nil, fmt.Errorf("%q: %w", name, err)
		}
		out = out.Put(string(name), v)
	}
	return out, nil
}

func (v Value) withTypes(types any) (_ Value, err error) {
	switch types := types.(type) {
	case nil:
		return v, nil
	case string:
		return v.convert(types)
	case map[string]any:
		if t, ok := v.Table(); ok {
			v.Raw, err = t.WithTypes(types)
			return v, err
		}
	case []any:
		if a, ok := v.Array(); ok {
			v.Raw, err = a.withTypes(types)
			return v, err
		}
	}
	return v, fmt.Errorf("the type does not match a value of type %s", v.TypeName())
}

func (a Array) withTypes(types []any) (out Array, err error) {
	for element, rest, ok := a.Next(); ok; element, rest, ok = rest.Next() {
		if len(types) > 0 {
			if element, err = element.withTypes(types[0]); err != nil {
				return nil, err
			}
			types = types[1:]
		}
		out = out.Put(element)
	}
	return out, nil
}

// convertibleTypes has the types that convert accepts, by their TypeName.
var convertibleTypes = map[string]byte{
	"byte": TypeInt8, "unsignedbyte": TypeUint8, "short": TypeInt16, "unsignedshort": TypeUint16,
	"signedint": TypeInt32, "unsignedint": TypeUint32, "float": TypeFloat, "double": TypeDouble,
	"decimal": TypeDecimal, "binary": TypeBytes, "timestamp": TypeTimestamp,
}

var expectedForms = map[byte]string{
	TypeDecimal: ` (expected a number of up to nine digits, such as "19.99")`, TypeTimestamp: " (expected seconds since 1970)",
}

// convert parses the text of a number or string as a value of the named type.
func (v Value) convert(name string) (Value, error) {
	typ, known := convertibleTypes[name]
	if !known {
		return v, fmt.Errorf("unknown type %.40q (use %s)", name, strings.Join(slices.Sorted(maps.Keys(convertibleTypes)), ", "))
	}
	if typ == TypeBytes && v.Type == TypeString {
		return Value{Type: typ, Raw: v.Raw}, nil
	}
	bits, ok := parseBits(v.String(), typ)
	if !ok {
		return v, fmt.Errorf("%.40q is not a valid %s%s", v.String(), name, expectedForms[typ])
	}
	return Value{Type: typ, Raw: binary.BigEndian.AppendUint64(nil, bits)[8-fixedSize(typ):]}, nil
}

// parseBits returns the encoding of a number in the low bits of its result.
func parseBits(text string, typ byte) (bits uint64, ok bool) {
	switch typ {
	case TypeInt8, TypeInt16, TypeInt32, TypeTimestamp: // Any returns a timestamp as a signed integer
		n, err := strconv.ParseInt(text, 10, 8*fixedSize(typ))
		return uint64(n), err == nil
	case TypeUint8, TypeUint16, TypeUint32:
		n, err := strconv.ParseUint(text, 10, 8*fixedSize(typ))
		return n, err == nil
	case TypeFloat:
		f, err := strconv.ParseFloat(text, 32)
		return uint64(math.Float32bits(float32(f))), err == nil
	case TypeDouble:
		f, err := strconv.ParseFloat(text, 64)
		return math.Float64bits(f), err == nil
	case TypeDecimal:
		digits, exponent, scaled := strings.Cut(text, "e-")
		if whole, fraction, _ := strings.Cut(text, "."); !scaled {
			digits, exponent = whole+fraction, strconv.Itoa(len(fraction))
		}
		n, digitsErr := strconv.ParseInt(digits, 10, 32)
		scale, scaleErr := strconv.ParseUint(exponent, 10, 8)
		return scale<<32 | uint64(uint32(n)), digitsErr == nil && scaleErr == nil
	}
	return 0, false
}
