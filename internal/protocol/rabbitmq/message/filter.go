package message

import (
	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/rabbitmq/interop"
	"trine/internal/protocol/rabbitmq/wire"
)

// Filter is what a stream's consumer asks to see: messages whose header
// x-stream-filter-value is one of some, and those that have none if it says so.
// RabbitMQ passes whole chunks over that have no such message; here each is judged.
type Filter struct {
	values     map[string]bool
	unfiltered bool
}

// NewFilter returns a filter for the given filter values, or nil if there are none.
func NewFilter(values []string, matchUnfiltered bool) *Filter {
	if len(values) == 0 {
		return nil
	}
	f := &Filter{values: make(map[string]bool, len(values)), unfiltered: matchUnfiltered}
	for _, v := range values {
		f.values[v] = true
	}
	return f
}

// FilterOf reads the arguments of a consumer; nil where it asks for everything.
func FilterOf(args wire.Table) *Filter {
	v, ok := args.Get("x-stream-filter")
	if !ok {
		return nil
	}
	f := &Filter{values: map[string]bool{}}
	if b, ok := v.Text(); ok {
		f.values[string(b)] = true
	}
	a, _ := v.Array()
	for e, rest, ok := a.Next(); ok; e, rest, ok = rest.Next() {
		if b, ok := e.Text(); ok {
			f.values[string(b)] = true
		}
	}
	f.unfiltered = args.Bool("x-stream-match-unfiltered")
	return f
}

// Matches reports whether a record of the batch h passes the filter. A nil filter passes every record.
func (f *Filter) Matches(h *record.Header, r *core.Record) bool {
	if f == nil {
		return true
	}
	value, ok := FilterValue(h, r)
	if len(value) == 0 && f.unfiltered { // as in RabbitMQ, an empty value counts as none
		return true
	}
	return ok && f.values[string(value)]
}

const filterValueName = "x-stream-filter-value"

// FilterValue returns the filter value of a record of the batch h. The stream protocol sends that value next to the
// message. In other protocols, it is the annotation or header x-stream-filter-value.
func FilterValue(h *record.Header, r *core.Record) (value []byte, ok bool) {
	if !convert.Gathered(h) {
		return plainFilterValue(r)
	}
	stored := storedHeader(r)
	if value, has, ok := interop.ReadOpaque(stored); ok {
		return value, has
	}
	if l, ok := interop.ReadLetter(stored); ok {
		var f wire.Fields
		if _, err := f.Read(l.Props); err != nil {
			return nil, false
		}
		v, ok := f.Headers.Get(filterValueName)
		value, _ = v.Text()
		return value, ok
	}
	var m interop.Message10
	if m.Read(stored, r.Value) {
		v, _ := m.Annotations.Value().Get(filterValueName)
		return v.Bytes()
	}
	p := convert.Of(r)
	return plainFilterValue(&p)
}

func plainFilterValue(r *core.Record) (value []byte, ok bool) {
	for _, h := range r.Headers {
		if h.Key == filterValueName {
			value, ok = h.Value, true
		}
	}
	return value, ok
}
