package bulk

import (
	"encoding/base64"
	"fmt"
	"strconv"
	"unicode/utf8"
)

// AppendJSON appends m as a line in the format that trine consume prints and trine produce reads. It avoids
// encoding/json, which would take most of the command's time.
func (m *Message) AppendJSON(b []byte, partitioned bool) []byte {
	b = append(b, '{')
	number := func(name string, n int64) {
		if n >= 0 {
			b = append(strconv.AppendInt(append(b, name...), n, 10), ',')
		}
	}
	if partitioned {
		number(`"partition":`, int64(m.Partition))
	}
	number(`"offset":`, int64(m.Offset))
	number(`"at":`, int64(m.Time))
	if m.Key != nil {
		b = append(appendBytesField(b, "key", m.Key), ',')
	}
	if len(m.Attributes) > len("{}") {
		b = append(append(b, m.Attributes[1:len(m.Attributes)-1]...), ',')
	}
	if m.Body == nil {
		return append(b, "\"body\":null}\n"...)
	}
	return append(appendBytesField(b, "body", m.Body), "}\n"...)
}

// appendBytesField appends the JSON field name if value is text, and otherwise the field name_base64.
func appendBytesField(b []byte, name string, value []byte) []byte {
	b = append(append(b, '"'), name...)
	if !utf8.Valid(value) {
		return append(base64.StdEncoding.AppendEncode(append(b, `_base64":"`...), value), '"')
	}
	b = append(b, `":"`...)
	start := 0
	for i, c := range value {
		if c >= ' ' && c != '"' && c != '\\' {
			continue
		}
		b, start = append(b, value[start:i]...), i+1
		switch c {
		case '"', '\\':
			b = append(b, '\\', c)
		case '\n':
			b = append(b, `\n`...)
		default:
			b = fmt.Appendf(b, `\u%04x`, c)
		}
	}
	return append(append(b, value[start:]...), '"')
}
