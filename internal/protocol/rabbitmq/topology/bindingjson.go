package topology

import (
	"encoding/base64"
	"encoding/json"
	"strconv"
	"strings"

	"trine/internal/core"
)

// decodeBinding is json.Unmarshal into an empty document. Every node decodes every binding on its event loop, so the
// usual output of json.Marshal is read without reflection.
func decodeBinding(data []byte, d *BindingDoc) error {
	if decodePlainBinding(data, d) {
		return nil
	}
	*d = BindingDoc{}
	return json.Unmarshal(data, d)
}

// decodePlainBinding reports false unless the fields are in order, and have only printable ASCII without escapes.
func decodePlainBinding(data []byte, d *BindingDoc) bool {
	for _, c := range data {
		if c < ' ' || c > '~' || c == '\\' {
			return false
		}
	}
	r := fieldReader(data)
	if !strings.HasPrefix(string(r), `{"source":"`) {
		return false
	}
	d.Source = strings.Clone(r.text(`{"source":"`))
	d.Destination = strings.Clone(r.text(`,"destination":"`))
	d.ToQueue = r.skip(`,"to_queue":true`)
	d.Key = strings.Clone(r.text(`,"key":"`))
	var err error
	if r.skip(`,"arguments":"`) {
		d.Arguments, err = base64.StdEncoding.DecodeString(r.text(""))
	}
	d.SourceRevision = core.Revision(r.number(`,"source_revision":`))
	d.Stream = core.StreamID(r.number(`,"stream":`))
	d.DestRevision = core.Revision(r.number(`,"dest_revision":`))
	d.Order = r.number(`,"order":`)
	return err == nil && r == "}"
}

// fieldReader is the unread part of a JSON object. It becomes empty after an error. Its methods return the zero value
// unless it begins with the given prefix.
type fieldReader string

func (r *fieldReader) skip(prefix string) bool {
	rest, found := strings.CutPrefix(string(*r), prefix)
	*r = fieldReader(rest)
	return found
}

func (r *fieldReader) text(prefix string) string {
	if !r.skip(prefix) {
		return ""
	}
	value, rest, _ := strings.Cut(string(*r), `"`)
	*r = fieldReader(rest)
	return value
}

// number reads a positive integer.
func (r *fieldReader) number(prefix string) int64 {
	if !r.skip(prefix) {
		return 0
	}
	digits := string((*r)[:max(strings.IndexAny(string(*r), ",}"), 0)])
	*r = (*r)[len(digits):]
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || digits[0] < '1' {
		*r = ""
	}
	return n
}
