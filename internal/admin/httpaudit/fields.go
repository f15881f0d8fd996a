package httpaudit

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"

	"trine/internal/front/audit"
)

// maxBodyBytes is how much of a body is searched for fields. It equals the size limit of Trine's API.
const maxBodyBytes = 1 << 20

// bodyCopy keeps the beginning of a body while the handler reads it.
type bodyCopy struct {
	io.ReadCloser
	mu   sync.Mutex
	kept []byte
}

func (b *bodyCopy) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.kept = append(b.kept, p[:min(n, maxBodyBytes-len(b.kept))]...)
	return n, err
}

func (b *bodyCopy) bytes() []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.kept
}

// readsBody reports whether any of the route's fields are in the body.
func (r route) readsBody() bool { return len(strings.Fields(r.fields)) > strings.Count(r.fields, "?") }

// addFields adds the route's fields that a request has to values. It adds the field "settings" with its values, and
// describes fields that are recorded as "parameter" or "uris" without their credentials.
func (r route) addFields(values map[string]string, query url.Values, body []byte) {
	members, complete := parseObject(bytes.TrimSpace(body))
	if !complete && len(body) == maxBodyBytes {
		values["truncated"] = "true"
	}
	for field := range strings.FieldsSeq(r.fields) {
		source, name, _ := strings.Cut(field, "=")
		source, inQuery := strings.CutPrefix(source, "?")
		var found []string
		switch {
		case inQuery:
			found = slices.DeleteFunc(query[source], func(value string) bool { return value == "" })
		case source == "settings":
			for _, settings := range decodeAll[map[string]*string](members, source) {
				found = append(found, audit.Settings(settings))
			}
		case name == "uris":
			for _, uris := range decodeAll[any](members, source) {
				name, found = source, append(found, audit.URIs(uris))
			}
		case name == "parameter":
			for _, value := range decodeAll[any](members, source) {
				maps.Copy(values, audit.Change("", "", audit.ParameterDetails(values["component"], value)...).Details)
			}
		default:
			found = lookUp(members, source)
		}
		if len(found) > 0 {
			values[cmp.Or(name, source)] = strings.Join(found, ", ")
		}
	}
}

// member is a field of a JSON object.
type member struct {
	key   string
	value json.RawMessage
}

// parseObject returns the fields of a JSON object up to the first error, and reports whether there was none.
func parseObject(text []byte) (members []member, complete bool) {
	d := json.NewDecoder(bytes.NewReader(text))
	if first, _ := d.Token(); first != json.Delim('{') {
		return nil, false
	}
	for d.More() {
		var value json.RawMessage
		key, err := d.Token()
		if err != nil || d.Decode(&value) != nil {
			return members, false
		}
		members = append(members, member{fmt.Sprint(key), value})
	}
	_, err := d.Token()
	return members, err == nil
}

// decodeAll returns the values of the fields that match key regardless of case, and that have the type T.
func decodeAll[T any](members []member, key string) (values []T) {
	for _, m := range members {
		var value T
		if strings.EqualFold(m.key, key) && json.Unmarshal(m.value, &value) == nil {
			values = append(values, value)
		}
	}
	return values
}

// lookUp returns the values of a field as texts. A.B is the field B of an object A, or else A itself.
//
// Some handlers ignore the case of keys, and others do not. All values that either might use are returned, so that a
// second key cannot hide the one that took effect.
func lookUp(members []member, path string) (texts []string) {
	key, inner, nested := strings.Cut(path, ".")
	for _, m := range members {
		if !strings.EqualFold(m.key, key) {
			continue
		}
		if nested && m.value[0] == '{' {
			innerMembers, _ := parseObject(m.value)
			texts = append(texts, lookUp(innerMembers, inner)...)
			continue
		}
		d := json.NewDecoder(bytes.NewReader(m.value))
		d.UseNumber()
		var value any
		if d.Decode(&value) == nil {
			texts = appendTexts(texts, value)
		}
	}
	return texts
}

// appendTexts appends a scalar, the elements of an array or the keys of an object.
func appendTexts(texts []string, value any) []string {
	switch value := value.(type) {
	case nil:
		return texts
	case []any:
		for _, element := range value {
			texts = appendTexts(texts, element)
		}
		return texts
	case map[string]any:
		return append(texts, slices.Sorted(maps.Keys(value))...)
	}
	return append(texts, fmt.Sprint(value))
}
