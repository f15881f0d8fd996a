package interop

import (
	"encoding/binary"
	"encoding/json"
	"strconv"
	"time"
	"unsafe"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/protocol/rabbitmq/wire"
)

// LetterHeader is the key of the header in which a Letter stands:
//
//	version u8 | exchange short string | routing key short string | properties
//
// The properties stand as they were received.
const LetterHeader = "amqp"

// The versions of a Letter.
const (
	Published = 1
	Forwarded = 2 // it went through a queue's dead letters
)

// Letter is what AMQP says of a message beside its body.
type Letter struct {
	Exchange, Key []byte
	Props         wire.Properties
}

// ReadLetter reads a header's value; false where it is no Letter.
func ReadLetter(b []byte) (l Letter, ok bool) {
	exchange, at := shortAt(b, 1)
	key, at := shortAt(b, at)
	if at > len(b)-2 || b[0] != Published && b[0] != Forwarded {
		return l, false
	}
	l.Exchange, l.Key, l.Props = exchange, key, b[at:]
	return l, true
}

// shortAt returns the short string at b[at:], and the index after it. That is beyond len(b) if there is none.
func shortAt(b []byte, at int) (s []byte, end int) {
	if at < len(b) {
		if end = at + 1 + int(b[at]); end <= len(b) {
			return b[at+1 : end : end], end
		}
	}
	return nil, len(b) + 1
}

// KeyOf gives the key that a message has among records: what its header says, else its
// routing key. One that was published to a queue by the queue's name has none.
func KeyOf(f *wire.Fields, exchange, routing []byte) []byte {
	if f.Flags&wire.HasHeaders != 0 {
		if v, ok := f.Headers.Get(interop.KeyHeader); ok {
			return text(v)
		}
	}
	if len(exchange) == 0 || len(routing) == 0 {
		return nil
	}
	return routing
}

// Headers of a plain record.
const (
	exchangeHeader   = "amqp.exchange"
	routingKeyHeader = "amqp.routing_key"
	priorityHeader   = "amqp.priority"
)

// plain implements Idiom.Plain.
func plain(r *core.Record, header []byte, headers []core.Header) (said int, ok bool) {
	if said, ok = plainSimple(r, header, headers); ok {
		return said, true
	}
	return plainGeneral(r, header, headers)
}

// plainGeneral is plain for any message.
func plainGeneral(r *core.Record, header []byte, headers []core.Header) (said int, ok bool) {
	l, ok := ReadLetter(header)
	if !ok {
		return plain10(r, header, headers)
	}
	var f wire.Fields
	if _, err := f.Read(l.Props); err != nil {
		f = wire.Fields{}
	}
	return plainFields(r, headers, l.Exchange, l.Key, &f), true
}

// plainFields replaces the headers of p with hs, followed by a message's exchange, routing key, properties and headers.
// It returns the number of those that precede the message's own.
func plainFields(p *core.Record, hs []core.Header, exchange, key []byte, f *wire.Fields) (said int) {
	if len(exchange) > 0 {
		hs = append(hs, core.Header{Key: exchangeHeader, Value: exchange}, core.Header{Key: routingKeyHeader, Value: key})
	}
	if f.Flags&^(wire.HasHeaders|wire.HasDeliveryMode) != 0 {
		hs = appendProperties(hs, f)
	}
	if f.Flags&wire.HasTimestamp != 0 {
		p.Stamp = core.Stamp(f.Timestamp) * 1000
	}
	p.Value, said = interop.Body(p.Value), len(hs)
	keyed := p.Key != nil
	if !keyed && len(exchange) > 0 && len(key) > 0 { // as in KeyOf, but without a second pass over the headers
		p.Key = key
	}
	for t := f.Headers; len(t) > 0; {
		name, v, rest, ok := t.Next()
		if !ok {
			break
		}
		switch t = rest; string(name) {
		case interop.KeyHeader:
			if !keyed {
				p.Key, keyed = text(v), true
			}
		case interop.TombstoneHeader:
			if yes, isBool := v.Bool(); isBool && yes || string(text(v)) == "true" {
				p.Value = nil
			}
		case interop.StampHeader:
			if ms, ok := v.Int(); ok {
				p.Stamp = core.Stamp(ms)
			}
		default: // the name aliases the record, as its own keys do
			hs = append(hs, core.Header{Key: unsafe.String(unsafe.SliceData(name), len(name)), Value: text(v)})
		}
	}
	p.Headers = hs
	return said
}

// appendProperties appends a header for each property that other protocols receive as one.
func appendProperties(hs []core.Header, f *wire.Fields) []core.Header {
	add := func(name string, v []byte) { hs = append(hs, core.Header{Key: name, Value: v}) }
	for i, v := range namedValues(f) {
		if f.Flags&names[i].flag != 0 {
			add(names[i].name, *v)
		}
	}
	if f.Flags&wire.HasUserID != 0 {
		add("user_id", f.UserID)
	}
	if f.Flags&wire.HasPriority != 0 {
		add(priorityHeader, strconv.AppendUint(nil, uint64(f.Priority), 10))
	}
	if f.Flags&wire.HasExpiration != 0 {
		add("amqp.expiration", f.Expiration)
	}
	return hs
}

// names are the properties that have a header of the same name.
var names = [...]struct {
	flag uint16
	name string
}{
	{wire.HasContentType, "content_type"},
	{wire.HasContentEncoding, "content_encoding"},
	{wire.HasCorrelationID, "correlation_id"},
	{wire.HasReplyTo, "reply_to"},
	{wire.HasMessageID, "message_id"},
	{wire.HasType, "type"},
	{wire.HasAppID, "app_id"},
}

// namedValues returns the fields of f in the order of names. Accessor functions in that table would move f to the heap.
func namedValues(f *wire.Fields) [len(names)]*[]byte {
	return [...]*[]byte{&f.ContentType, &f.ContentEncoding, &f.CorrelationID, &f.ReplyTo, &f.MessageID, &f.Type, &f.AppID}
}

// text gives a value as text: strings as they are, nothing as null, what has parts as JSON.
func text(v wire.Value) []byte {
	switch v.Type {
	case wire.TypeString, wire.TypeBytes:
		return v.Raw
	case wire.TypeVoid:
		return nil
	case wire.TypeTimestamp:
		return time.Unix(int64(binary.BigEndian.Uint64(v.Raw)), 0).UTC().AppendFormat(nil, time.RFC3339)
	case wire.TypeArray, wire.TypeTable:
		b, err := json.Marshal(v.Any())
		if err != nil { // a fraction that is no number
			return []byte(v.String())
		}
		return b
	}
	return []byte(v.String())
}

// Properties gives the properties under which AMQP's clients are shown a plain record.
func Properties(r *core.Record) wire.Properties {
	f := PlainFields(r)
	return f.Append(nil)
}

// PlainFields is like [Properties], but returns the properties in decoded form.
func PlainFields(r *core.Record) wire.Fields {
	f := wire.Fields{Flags: wire.HasDeliveryMode, DeliveryMode: wire.Persistent}
	var long wire.Array
	for _, h := range interop.ByName(r.Headers) {
		switch {
		case property(&f, &h):
		case len(h.Name) > wire.ShortMax:
			long = long.Put(wire.Value{Type: wire.TypeString, Raw: []byte(h.Name)}).Put(value(&h))
		case reserved(h.Name, r):
			f.Headers = f.Headers.Put(interop.ReservedPrefix+h.Name, value(&h))
		default:
			f.Headers = f.Headers.Put(h.Name, value(&h))
		}
	}
	if long != nil {
		f.Headers = f.Headers.Put(interop.LongHeaders, wire.Value{Type: wire.TypeArray, Raw: long})
	}
	if r.Key != nil {
		f.Headers = f.Headers.Put(interop.KeyHeader, wire.Value{Type: wire.TypeString, Raw: r.Key})
	}
	if r.Value == nil {
		f.Headers = f.Headers.PutBool(interop.TombstoneHeader, true)
	}
	if r.Stamp > 0 {
		f.Flags |= wire.HasTimestamp
		f.Timestamp = uint64(r.Stamp / 1000)
		f.Headers = f.Headers.PutInt(interop.StampHeader, int64(r.Stamp))
	}
	if len(f.Headers) > 0 {
		f.Flags |= wire.HasHeaders
	}
	return f
}

// reserved reports whether the broker sets a header of this name when it delivers r.
func reserved(name string, r *core.Record) bool {
	switch name {
	case interop.KeyHeader:
		return r.Key != nil
	case interop.TombstoneHeader:
		return r.Value == nil
	case interop.StampHeader:
		return r.Stamp > 0
	}
	return name == "x-stream-offset" || name == interop.LongHeaders
}

// property sets the property of a header's name; false where there is none or it cannot
// hold that.
func property(f *wire.Fields, h *interop.Named) bool {
	name := h.Name
	switch name { // as HTTP and CloudEvents write them
	case "content-type":
		name = "content_type"
	case "content-encoding":
		name = "content_encoding"
	}
	v := h.Values[0]
	if len(h.Values) > 1 || v == nil || len(v) > wire.ShortMax {
		return false
	}
	for i, t := range names {
		if t.name == name && f.Flags&t.flag == 0 {
			f.Flags |= t.flag
			*namedValues(f)[i] = v
			return true
		}
	}
	return false
}

// value gives one value as a string, several as an array of them.
func value(h *interop.Named) wire.Value {
	one := func(b []byte) wire.Value {
		if b == nil {
			return wire.Value{Type: wire.TypeVoid}
		}
		return wire.Value{Type: wire.TypeString, Raw: b}
	}
	if len(h.Values) == 1 {
		return one(h.Values[0])
	}
	var a wire.Array
	for _, v := range h.Values {
		a = a.Put(one(v))
	}
	return wire.Value{Type: wire.TypeArray, Raw: a}
}
