package wire

import (
	"encoding/json"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
)

// TableOf converts a decoded JSON object to a table. As in RabbitMQ, integers get 64 bits. A larger integer becomes
// a string, because no numeric type would keep its digits.
func TableOf(o map[string]any) (Table, error) {
	var t Table
	for _, k := range slices.Sorted(maps.Keys(o)) {
		if len(k) > ShortMax {
			return nil, errors.New("argument name is too long")
		}
		w, err := valueOf(o[k])
		if err != nil {
			return nil, err
		}
		t = t.Put(k, w)
	}
	if err := t.Check(); err != nil {
		return nil, errors.New(err.Text)
	}
	return t, nil
}

func valueOf(v any) (Value, error) {
	one := func(t Table) Value {
		w, _ := t.Get("v")
		return w
	}
	switch v := v.(type) {
	case nil:
		return Value{Type: TypeVoid}, nil
	case bool:
		return one(Table(nil).PutBool("v", v)), nil
	case string:
		return Value{Type: TypeString, Raw: []byte(v)}, nil
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return one(Table(nil).PutInt("v", n)), nil
		}
		if !strings.ContainsAny(v.String(), ".eE") {
			return valueOf(v.String())
		}
		f, err := v.Float64()
		if err != nil {
			return Value{}, errors.New("number " + v.String() + " is out of range")
		}
		return one(Table(nil).PutDouble("v", f)), nil
	case float64:
		if v == math.Trunc(v) && math.Abs(v) < 1<<53 {
			return one(Table(nil).PutInt("v", int64(v))), nil
		}
		return one(Table(nil).PutDouble("v", v)), nil
	case map[string]any:
		t, err := TableOf(v)
		return Value{Type: TypeTable, Raw: t}, err
	case []any:
		var a Array
		for _, e := range v {
			w, err := valueOf(e)
			if err != nil {
				return w, err
			}
			a = a.Put(w)
		}
		return Value{Type: TypeArray, Raw: a}, nil
	}
	return Value{}, errors.New("unsupported argument type")
}
