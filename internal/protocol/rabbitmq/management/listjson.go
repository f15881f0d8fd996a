package management

import (
	"encoding/json"
	"io"
	"slices"
	"strconv"
	"strings"

	"trine/internal/util/background"
)

const listChunkBytes = 32 << 10

// writeList writes the same bytes as a json.Encoder. It pauses between the objects, so that it does not delay clients.
func writeList(w io.Writer, list []object) {
	b := []byte{'['}
	for i, o := range background.All(list) {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendJSON(b, o)
		if len(b) >= listChunkBytes {
			if _, err := w.Write(b); err != nil {
				return // the client has left
			}
			b = b[:0]
		}
	}
	_, _ = w.Write(append(b, "]\n"...))
}

// appendJSON avoids the allocations that package json makes for each element of a map. A value that JSON cannot
// represent becomes null.
func appendJSON(b []byte, v any) []byte {
	switch v := v.(type) {
	case object:
		if v != nil {
			return appendObject(b, v)
		}
	case string:
		return appendString(b, v)
	case bool:
		return strconv.AppendBool(b, v)
	case int:
		return strconv.AppendInt(b, int64(v), 10)
	case int64:
		return strconv.AppendInt(b, v, 10)
	}
	return appendMarshaled(b, v)
}

func appendObject(b []byte, o object) []byte {
	keys := make([]string, 0, 64)
	for key := range o {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	b = append(b, '{')
	for i, key := range keys {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendJSON(append(appendString(b, key), ':'), o[key])
	}
	return append(b, '}')
}

func appendString(b []byte, s string) []byte {
	if strings.ContainsFunc(s, needsEscape) {
		return appendMarshaled(b, s)
	}
	return append(append(append(b, '"'), s...), '"')
}

func needsEscape(r rune) bool {
	return r < ' ' || r > '~' || r == '"' || r == '\\' || r == '<' || r == '>' || r == '&'
}

func appendMarshaled(b []byte, v any) []byte {
	encoded, err := json.Marshal(v)
	if err != nil {
		return append(b, "null"...)
	}
	return append(b, encoded...)
}
