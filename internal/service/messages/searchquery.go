package messages

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"trine/internal/core"
	"trine/internal/service/httpjson"
)

// Limits of a Query.
const (
	searchDefaultMax = 50
	searchTermBytes  = 1024
	searchHeadersMax = 16
)

// Query describes a message search. A message must satisfy all conditions that are set.
type Query struct {
	Key        *string       `json:"key" doc:"the exact key"`
	Headers    []HeaderQuery `json:"headers" doc:"headers or AMQP properties, each a name and optionally a value; a RocketMQ tag is TAGS"`
	Text       string        `json:"text" doc:"text in the body, ignoring case"`
	Partition  *int          `json:"partition"`
	FromOffset core.Offset   `json:"from_offset"`
	ToOffset   *core.Offset  `json:"to_offset"` // inclusive
	Since      *core.Stamp   `json:"since"`
	Until      *core.Stamp   `json:"until"` // inclusive
	Settled    bool          `json:"settled" doc:"as for browsing"`

	Order  string `json:"order" doc:"oldest (the default) or newest"`
	Max    int    `json:"max" doc:"as for browsing"`
	Cursor string `json:"cursor" doc:"that of the previous response"`
	After  string `json:"after" doc:"the end of an earlier search, to search only newer messages"`
}

// HeaderQuery matches a header by name, ignoring case, and by its exact value if Value is set.
type HeaderQuery struct {
	Name  string  `json:"name"`
	Value *string `json:"value"`
}

// validate checks the query and fills in defaults.
func (q *Query) validate() error {
	if q.Max == 0 {
		q.Max = searchDefaultMax
	}
	switch {
	case q.Max < 1 || q.Max > browseMax:
		return httpjson.InvalidParameter("max", strconv.Itoa(q.Max), "is not an integer between 1 and "+strconv.Itoa(browseMax))
	case q.Order != "" && q.Order != "oldest" && q.Order != "newest":
		return httpjson.InvalidParameter("order", q.Order, "is not oldest or newest")
	case q.FromOffset < 0 || q.FromOffset >= farAway:
		return httpjson.InvalidParameter("from_offset", strconv.FormatInt(int64(q.FromOffset), 10), "is not a valid offset")
	case q.ToOffset != nil && *q.ToOffset < q.FromOffset:
		return invalidSearch("to_offset must not be less than from_offset")
	case q.Since != nil && q.Until != nil && *q.Until < *q.Since:
		return invalidSearch("until must not be earlier than since")
	case len(q.Text) > searchTermBytes:
		return invalidSearch("text must not be longer than %d bytes", searchTermBytes)
	case len(q.Headers) > searchHeadersMax:
		return invalidSearch("at most %d headers can be specified", searchHeadersMax)
	case slices.ContainsFunc(q.Headers, func(h HeaderQuery) bool { return h.Name == "" }):
		return invalidSearch("each header requires a name")
	}
	return nil
}

func invalidSearch(format string, args ...any) error {
	return core.Fail("search messages", core.Invalid, format, args...)
}

// filtersContent reports whether the query has conditions on the key, headers or body.
func (q *Query) filtersContent() bool { return q.Key != nil || len(q.Headers) > 0 || q.Text != "" }

// matcher evaluates a query's conditions on records without allocating. It is not safe for concurrent use.
type matcher struct {
	*Query
	since, until core.Stamp
	keyLists     bool   // keys are lists separated by spaces
	text         []byte // in lower case
	asciiText    bool
	lowered      []byte // reused for each body
}

func newMatcher(q *Query, keyLists bool) matcher {
	m := matcher{Query: q, since: math.MinInt64, until: math.MaxInt64, keyLists: keyLists, text: []byte(strings.ToLower(q.Text))}
	m.asciiText = utf8.RuneCount(m.text) == len(m.text)
	if q.Since != nil {
		m.since = *q.Since
	}
	if q.Until != nil {
		m.until = *q.Until
	}
	return m
}

// matchesContent checks the key, headers and body of a plain record. Its first headers are protocol properties.
func (m *matcher) matchesContent(r *core.Record, properties int) bool {
	if m.Key != nil && !m.matchesKey(r.Key) {
		return false
	}
	for i := range m.Headers {
		if !m.Headers[i].matches(r.Headers, properties) {
			return false
		}
	}
	return len(m.text) == 0 || m.matchesText(r.Value)
}

func (m *matcher) matchesKey(key []byte) bool {
	if key != nil && string(key) == *m.Key {
		return true
	}
	if m.keyLists {
		for one := range bytes.FieldsSeq(key) {
			if string(one) == *m.Key {
				return true
			}
		}
	}
	return false
}

func (q *HeaderQuery) matches(headers []core.Header, properties int) bool {
	for i := range headers {
		name := headers[i].Key
		if i < properties {
			name = strings.TrimPrefix(name, "amqp.") // as in Message.Properties
		}
		if strings.EqualFold(name, q.Name) && (q.Value == nil || string(headers[i].Value) == *q.Value) {
			return true
		}
	}
	return false
}

func (m *matcher) matchesText(body []byte) bool {
	if !m.asciiText {
		return bytes.Contains(bytes.ToLower(body), m.text)
	}
	m.lowered = append(m.lowered[:0], body...)
	lowerASCII(m.lowered)
	return bytes.Contains(m.lowered, m.text)
}

// lowerASCII converts A to Z to lower case in place, eight bytes at a time.
func lowerASCII(b []byte) {
	const ones, high = 0x0101010101010101, 0x8080808080808080
	for ; len(b) >= 8; b = b[8:] {
		word := binary.LittleEndian.Uint64(b)
		low := word &^ high
		// The additions set the high bit of each byte that is at least 'A', and of each that is above 'Z'.
		upper := (low + (0x80-'A')*ones) &^ (low + (0x7f-'Z')*ones) &^ word & high
		binary.LittleEndian.PutUint64(b, word|upper>>2)
	}
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] = c + 'a' - 'A'
		}
	}
}
