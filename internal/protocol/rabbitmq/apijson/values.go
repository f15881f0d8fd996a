package apijson

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/wire"
)

// Object is a JSON object whose numbers are json.Number.
type Object = map[string]any

var errNotJSON = Bad("not_json").Explain(core.Invalid, "the body must be a JSON object")

// ErrNoTags is the error for a user without the field tags.
var ErrNoTags = Bad("tags_not_present").Explain(core.Invalid, "tags is required, but may be empty")

// Read reads a request body, which is a JSON object or empty. It must have all the keys.
func Read(r io.Reader, keys ...string) (Object, error) {
	b, err := io.ReadAll(r)
	if err != nil {
		return nil, ErrBodyLimit
	}
	o := Object{}
	if text := strings.TrimSpace(string(b)); text != "" && text != "null" && text != "undefined" {
		d := json.NewDecoder(strings.NewReader(text))
		d.UseNumber()
		var v any
		if d.Decode(&v) != nil || d.InputOffset() < int64(len(text)) {
			return nil, errNotJSON
		}
		switch v := v.(type) {
		case Object:
			o = v
		case string:
			return nil, Bad("invalid payload: the request body JSON-decoded to a string. " +
				"Is the input doubly-JSON-encoded?")
		default:
			return nil, errNotJSON
		}
	}
	var missing, names []string
	for _, k := range keys {
		if _, ok := o[k]; !ok {
			missing = append(missing, "{key_missing,"+k+"}")
			names = append(names, k)
		}
	}
	if len(missing) > 0 {
		return nil, Bad("["+strings.Join(missing, ",\n ")+"]").
			Explain(core.Invalid, "the body lacks %s", strings.Join(names, ", "))
	}
	return o, nil
}

// Text returns a field if it is a string, and otherwise "".
func Text(o Object, key string) string {
	s, _ := o[key].(string)
	return s
}

// Flag reports whether a field is true or "true".
func Flag(o Object, key string) bool {
	switch v := o[key].(type) {
	case bool:
		return v
	case string:
		return v == "true"
	}
	return false
}

// Number returns a field that is an integer, also as a string.
func Number(o Object, key string) (int, bool) {
	switch v := o[key].(type) {
	case json.Number:
		n, err := v.Int64()
		return int(n), err == nil
	case string:
		var n int
		_, err := fmt.Sscanf(v, "%d", &n)
		return n, err == nil
	}
	return 0, false
}

// Table makes a field table of a JSON object: whole numbers are 64 bits wide, as
// RabbitMQ makes them.
func Table(v any) (wire.Table, error) {
	if v == nil {
		return nil, nil
	}
	o, ok := v.(Object)
	if !ok {
		return nil, Bad("arguments must be an object")
	}
	t, err := wire.TableOf(o)
	if err != nil {
		return nil, Bad(err.Error())
	}
	return t, nil
}

// Erlang shows a value as RabbitMQ's errors do.
func Erlang(v any) string {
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
			parts[i] = Erlang(e)
		}
		return "[" + strings.Join(parts, ",") + "]"
	case Object:
		parts := []string{}
		for _, k := range slices.Sorted(maps.Keys(v)) {
			parts = append(parts, fmt.Sprintf("{<<%q>>,%s}", k, Erlang(v[k])))
		}
		return "[" + strings.Join(parts, ",") + "]"
	}
	return fmt.Sprint(v)
}

// List is a list that is never null in JSON.
func List(s []string) []string {
	if s == nil {
		return []string{}
	}
	return s
}

// Tags reads tags as a list, or as words with commas between them.
func Tags(v any) ([]string, error) {
	tags := []string{}
	switch v := v.(type) {
	case nil:
		return nil, ErrNoTags
	case string:
		for t := range strings.SplitSeq(v, ",") {
			if t = strings.TrimSpace(t); t != "" {
				tags = append(tags, t)
			}
		}
	case []string:
		tags = append(tags, v...)
	case []any:
		for _, e := range v {
			t, ok := e.(string)
			if !ok {
				return nil, Bad("each tag must be a string")
			}
			tags = append(tags, t)
		}
	default:
		return nil, Bad("tags must be a string or a list of strings")
	}
	return tags, nil
}
