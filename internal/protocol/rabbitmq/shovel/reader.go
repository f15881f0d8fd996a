package shovel

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"trine/internal/protocol/rabbitmq/wire"
)

// reader reads the keys of a JSON object, and remembers the first error.
type reader struct {
	name   string
	unread map[string]any
	err    error
}

func newReader(name string, value any) *reader {
	object, ok := asObject(value)
	r := &reader{name: name, unread: maps.Clone(object)}
	if !ok {
		r.fail("%s not a list", name)
	}
	return r
}

// asObject also accepts an empty array, which is how RabbitMQ exports an empty object.
func asObject(value any) (map[string]any, bool) {
	if list, ok := value.([]any); ok {
		return nil, len(list) == 0
	}
	object, ok := value.(map[string]any)
	return object, ok
}

func asInteger(value any) (int64, bool) {
	number, _ := value.(json.Number)
	n, err := number.Int64()
	return n, err == nil
}

// term formats a value for an error. Strings look as they do in RabbitMQ's errors.
func term(value any) string {
	if text, ok := value.(string); ok {
		return fmt.Sprintf("<<%q>>", text)
	}
	encoded, _ := json.Marshal(value) // it was decoded from JSON
	return string(encoded)
}

func (r *reader) fail(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf(format, args...)
	}
}

// finish returns the first error. Unknown keys take precedence, because a misspelled key causes other errors.
func (r *reader) finish() error {
	if len(r.unread) > 0 {
		return fmt.Errorf("%s [%s] in %s", "Unrecognised terms", strings.Join(slices.Sorted(maps.Keys(r.unread)), ","), r.name)
	}
	return r.err
}

func (r *reader) take(key string) (any, bool) {
	value, ok := r.unread[key]
	delete(r.unread, key)
	return value, ok
}

// text returns a short string, or nil if the key is absent.
func (r *reader) text(key string) *string {
	value, ok := r.take(key)
	if !ok {
		return nil
	}
	text, ok := value.(string)
	if !ok {
		r.fail("%s should be binary, actually was %s", key, term(value))
	} else if len(text) > wire.ShortMax {
		r.fail("%s should be at most %d bytes, actually was %d", key, wire.ShortMax, len(text))
	}
	return &text
}

func (r *reader) enum(key, otherwise string, options ...string) string {
	text := r.text(key)
	if text == nil {
		return otherwise
	}
	if !slices.Contains(options, *text) {
		r.fail(`%s should be one of [<<"%s">>], actually was %s`, key, strings.Join(options, `">>,<<"`), term(*text))
	}
	return *text
}

func (r *reader) boolean(key string, otherwise bool) bool {
	value, ok := r.take(key)
	if !ok {
		return otherwise
	}
	b, ok := value.(bool)
	if !ok {
		r.fail("%s should be boolean, actually was %s", key, term(value))
	}
	return b
}

func (r *reader) integer(key string, otherwise, limit int64) int64 {
	value, ok := r.take(key)
	if !ok {
		return otherwise
	}
	n, ok := asInteger(value)
	if !ok || n < 0 || n > limit {
		r.fail("%s should be a number from 0 to %d, actually was %s", key, limit, term(value))
	}
	return n
}

func (r *reader) seconds(key string, otherwise time.Duration) time.Duration {
	const limit = 1_000_000
	value, ok := r.take(key)
	if !ok {
		return otherwise
	}
	number, _ := value.(json.Number)
	n, err := number.Float64()
	if err != nil || n < 0 || n > limit {
		r.fail("%s should be a number from 0 to %d, actually was %s", key, limit, term(value))
	}
	return time.Duration(n * float64(time.Second))
}

func (r *reader) table(key string) wire.Table {
	value, ok := r.take(key)
	if !ok {
		return nil
	}
	object, ok := asObject(value)
	if !ok {
		r.fail("%s not a list %s", key, term(value))
	}
	t, err := wire.TableOf(object)
	if err != nil {
		r.fail("%s: %v", key, err)
	}
	return t
}
