package wire

import (
	"encoding/binary"
	"fmt"
	"math"
)

// Any gives a table as JSON would have it.
func (t Table) Any() map[string]any {
	m := map[string]any{}
	for name, v, rest, ok := t.Next(); ok; name, v, rest, ok = rest.Next() {
		m[string(name)] = v.Any()
	}
	return m
}

// Any gives a value as JSON would have it.
func (v Value) Any() any {
	if n, ok := v.Int(); ok {
		return n
	}
	if b, ok := v.Bool(); ok {
		return b
	}
	if t, ok := v.Table(); ok {
		return t.Any()
	}
	if a, ok := v.Array(); ok {
		list := []any{}
		for e, rest, ok := a.Next(); ok; e, rest, ok = rest.Next() {
			list = append(list, e.Any())
		}
		return list
	}
	switch v.Type {
	case TypeVoid:
		return nil
	case TypeTimestamp:
		return int64(binary.BigEndian.Uint64(v.Raw))
	case TypeDecimal: // the specification says unsigned, but client libraries send negative numbers
		return fmt.Sprintf("%de-%d", int32(binary.BigEndian.Uint32(v.Raw[1:])), v.Raw[0])
	case TypeDouble:
		return math.Float64frombits(binary.BigEndian.Uint64(v.Raw))
	case TypeFloat:
		return float64(math.Float32frombits(binary.BigEndian.Uint32(v.Raw)))
	}
	return v.String()
}
