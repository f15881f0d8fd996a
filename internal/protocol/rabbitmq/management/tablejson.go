package management

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"trine/internal/protocol/rabbitmq/wire"
)

// table makes a field table of a JSON object: whole numbers are 64 bits wide, as
// RabbitMQ makes them.
func table(v any) (wire.Table, error) {
	if v == nil {
		return nil, nil
	}
	o, ok := v.(object)
	if !ok {
		return nil, bad("arguments must be an object")
	}
	t, err := wire.TableOf(o)
	if err != nil {
		return nil, bad(err.Error())
	}
	return t, nil
}

// fieldsOf reads a message's properties from JSON.
func fieldsOf(o object) (wire.Properties, error) {
	var f wire.Fields
	for _, p := range wire.TextProperties {
		v, ok := o[p.Name]
		if !ok {
			continue
		}
		s := fmt.Sprint(v)
		if len(s) > wire.ShortMax {
			return nil, bad(p.Name + " is too long")
		}
		f.Flags |= p.Flag
		*p.Field(&f) = []byte(s)
	}
	if h, ok := o["headers"]; ok {
		t, err := table(h)
		if err != nil {
			return nil, err
		}
		f.Flags, f.Headers = f.Flags|wire.HasHeaders, t
	}
	if n, ok := number(o, "delivery_mode"); ok {
		f.Flags, f.DeliveryMode = f.Flags|wire.HasDeliveryMode, uint8(n)
	}
	if n, ok := number(o, "priority"); ok {
		f.Flags, f.Priority = f.Flags|wire.HasPriority, uint8(n)
	}
	if n, ok := number(o, "timestamp"); ok {
		f.Flags, f.Timestamp = f.Flags|wire.HasTimestamp, uint64(n)
	}
	return f.Append(nil), nil
}

// propertiesOf returns a message's properties for JSON.
func propertiesOf(p wire.Properties) any {
	var f wire.Fields
	if _, err := f.Read(p); err != nil || f.Flags == 0 {
		return []any{} // RabbitMQ's empty list of pairs
	}
	o := object{}
	for _, p := range wire.TextProperties {
		if f.Flags&p.Flag != 0 {
			o[p.Name] = string(*p.Field(&f))
		}
	}
	if f.Flags&wire.HasHeaders != 0 {
		o["headers"] = f.Headers.Any()
	}
	if f.Flags&wire.HasDeliveryMode != 0 {
		o["delivery_mode"] = f.DeliveryMode
	}
	if f.Flags&wire.HasPriority != 0 {
		o["priority"] = f.Priority
	}
	if f.Flags&wire.HasTimestamp != 0 {
		o["timestamp"] = f.Timestamp
	}
	return o
}

// erlang shows a value as RabbitMQ's errors do.
func erlang(v any) string {
	switch v := v.(type) {
	case nil:
		return "null"
	case string:
		return fmt.Sprintf("<<%q>>", v)
	case json.Number:
		return v.String()
	case []any:
		parts := make([]string, len(v))
		for i, e := range v {
			parts[i] = erlang(e)
		}
		return "[" + strings.Join(parts, ",") + "]"
	case object:
		parts := []string{}
		for _, k := range slices.Sorted(maps.Keys(v)) {
			parts = append(parts, fmt.Sprintf("{<<%q>>,%s}", k, erlang(v[k])))
		}
		return "[" + strings.Join(parts, ",") + "]"
	}
	return fmt.Sprint(v)
}
