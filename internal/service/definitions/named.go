package definitions

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"strconv"

	"trine/internal/service/httpjson"
)

// Settings are the settings of a topic, group or broker. In a document, a value can also be a number or a Boolean, and
// null selects the default.
type Settings map[string]string

// UnmarshalJSON implements json.Unmarshaler.
func (s *Settings) UnmarshalJSON(text []byte) error {
	var values map[string]any
	if httpjson.Decode(bytes.NewReader(text), &values) != nil {
		return fmt.Errorf("settings must be an object, not %.40s", text)
	}
	*s = Settings{}
	for name, value := range values {
		switch value := value.(type) {
		case nil:
		case string, bool:
			(*s)[name] = fmt.Sprint(value)
		case json.Number:
			(*s)[name] = value.String()
			if n, err := value.Float64(); err == nil && math.Abs(n) < 1<<53 { // such as 6.048e+08
				(*s)[name] = strconv.FormatFloat(n, 'f', -1, 64)
			}
		default:
			return fmt.Errorf("setting %q must be a string, a number, true or false", name)
		}
	}
	return nil
}

// EachNamed is like Each for entries that have a name. It refuses a name that is repeated, and returns all names.
func EachNamed[T any](r Request, section string, nameOf func(*T) string, visit func(*T) error) (map[string]bool, error) {
	names := map[string]bool{}
	return names, Each(r, section, func(entry *T) error {
		name := nameOf(entry)
		if names[name] {
			return fmt.Errorf("an earlier entry also defines %q", name)
		}
		names[name] = true
		return visit(entry)
	})
}

// Prunes reports whether the request prunes a section.
func (r Request) Prunes(section string) bool { return r.Prune && r.Sections[section] != nil }
