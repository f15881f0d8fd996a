package management

import (
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/interop"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/wire"
)

// fields maps the keys that a request's body may have to their destinations: a *bool, *string or *wire.Table.
type fields map[string]any

// decodeBody stores the entries of the request's body in their fields. Missing entries leave their field unchanged.
func (r *request) decodeBody(into fields) error {
	if r.body.Type() != encoding.TypeMap {
		return errorf(statusBadRequest, "the body must be a map, not %s", r.body.Type())
	}
	for key, v := range r.body.Pairs {
		name, _ := key.Text()
		var ok bool
		switch field := into[string(name)].(type) {
		case *bool:
			*field, ok = v.Bool()
		case *string:
			var b []byte
			b, ok = v.Text()
			*field = string(b)
		case *wire.Table:
			var err error
			if *field, err = decodeArguments(v); err != nil {
				return err
			}
			ok = true
		default:
			return errorf(statusBadRequest, "unknown key %.100q (use %s)", name,
				strings.Join(slices.Sorted(maps.Keys(into)), ", "))
		}
		if !ok {
			return errorf(statusBadRequest, "key %q cannot have a value of type %s", name, v.Type())
		}
	}
	return nil
}

// decodeArguments converts a map to a table with sorted, unique keys.
func decodeArguments(arguments encoding.Value) (table wire.Table, err error) {
	if arguments.Type() != encoding.TypeMap && !arguments.IsNull() {
		return nil, errorf(statusBadRequest, "the arguments must be a map, not %s", arguments.Type())
	}
	values := map[string]wire.Value{}
	for key, v := range arguments.Pairs {
		name, ok := key.Text()
		if !ok || len(name) > wire.ShortMax {
			return nil, errorf(statusBadRequest, "the name of an argument must be a string of at most %d bytes",
				wire.ShortMax)
		}
		if values[string(name)], ok = interop.TableValue(v); !ok {
			return nil, errorf(statusBadRequest, "argument %q has an unsupported value of type %s", name, v.Type())
		}
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		table = table.Put(name, values[name])
	}
	if err := table.Check(); err != nil {
		return nil, errorf(statusBadRequest, "invalid arguments: %s", err.Text)
	}
	return table, nil
}

// checkKey refuses text that AMQP 0-9-1 clients or the management API could not express.
func checkKey(s string) error {
	if len(s) > wire.ShortMax || !utf8.ValidString(s) {
		return errorf(statusBadRequest, "invalid name or key %.100q: it must be UTF-8 of at most %d bytes", s,
			wire.ShortMax)
	}
	return nil
}

func checkName(name string) error {
	if strings.ContainsAny(name, "\r\n") {
		return errorf(statusBadRequest, "invalid name %.100q: it must not contain a line break", name)
	}
	return checkKey(name)
}

// entry is an entry of a map in a response. Its value is encoded.
type entry struct {
	key   string
	value []byte
}

func text(s string) []byte  { return encoding.AppendString(nil, s) }
func boolean(b bool) []byte { return encoding.AppendBool(nil, b) }

func appendMap(b []byte, entries ...entry) []byte {
	b, start := encoding.BeginCompound(b)
	for _, e := range entries {
		b = append(encoding.AppendString(b, e.key), e.value...)
	}
	return encoding.EndMap(b, start, len(entries))
}

func encodeArguments(table wire.Table) []byte {
	var entries []entry
	for name, v, rest, ok := table.Next(); ok; name, v, rest, ok = rest.Next() {
		entries = append(entries, entry{string(name), message.AppendTableValue(nil, v)})
	}
	return appendMap(nil, entries...)
}
