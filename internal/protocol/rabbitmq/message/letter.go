package message

import (
	"bytes"
	"strconv"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/rabbitmq/interop"
	"trine/internal/protocol/rabbitmq/wire"
)

const header = interop.LetterHeader

// The versions of the header.
const (
	Plain     = interop.Published
	Forwarded = interop.Forwarded // its x-death is ours, in others it means nothing
)

// Message is a message on its way out; its bytes alias the record.
type Message struct {
	Exchange, Key []byte
	Props         wire.Properties
	Body          []byte
}

// encode appends a record header's value to dst, which has room for it.
func encode(dst []byte, exchange, key []byte, props []byte) []byte {
	dst = append(dst, Plain, byte(len(exchange)))
	dst = append(dst, exchange...)
	dst = append(dst, byte(len(key)))
	dst = append(dst, key...)
	return append(dst, props...)
}

func size(exchange, key, props []byte) int { return 3 + len(exchange) + len(key) + len(props) }

// Headers makes a record's headers of what AMQP says of a message.
func Headers(version byte, exchange, key []byte, p wire.Properties) []core.Header {
	b := encode(make([]byte, 0, size(exchange, key, p)), exchange, key, p)
	b[0] = version
	return []core.Header{{Key: header, Value: b}}
}

// WithoutBCC gives properties as those who get the message may see them.
func WithoutBCC(p wire.Properties, f *wire.Fields) wire.Properties {
	if f.Flags&wire.HasHeaders == 0 {
		return p
	}
	if _, ok := f.Headers.Get("BCC"); !ok {
		return p
	}
	g := *f
	g.Headers = f.Headers.Without("BCC")
	return g.Append(nil)
}

// Of reads a record of a queue. One that another protocol wrote, or that
// nobody can read any more, becomes a plain message under the queue's own name.
func Of(r *core.Record, queue string) Message {
	for i := range r.Headers {
		if r.Headers[i].Key != header {
			continue
		}
		if m, ok := decode(r.Headers[i].Value); ok {
			m.Body = r.Value
			return m
		}
		if m, ok := convertTo091(r.Headers[i].Value, r.Value, queue); ok {
			return m
		}
	}
	p := convert.Of(r)
	return Message{Key: []byte(queue), Props: interop.Properties(&p), Body: p.Value}
}

// convertTo091 converts a record that was published with AMQP 1.0 or the stream protocol.
func convertTo091(header, value []byte, queue string) (Message, bool) {
	var m interop.Message10
	if !m.Read(header, value) {
		return Message{}, false
	}
	if header[0] == interop.Opaque {
		m.Key = []byte(queue)
	}
	return messageOf(&m), true
}

func messageOf(m *interop.Message10) Message {
	// One allocation usually suffices: its first half receives the headers, and its second half the properties.
	size := 32 + len(m.Properties) + 2*(len(m.Annotations)+len(m.ApplicationProperties))
	buffer := make([]byte, 2*size)
	f := wire.Fields{Headers: buffer[:0:size]}
	m.Fields(&f)
	if len(f.Headers) <= convertedHeadersMax {
		return Message{Exchange: m.Exchange, Key: m.Key, Props: f.Append(buffer[size:size]), Body: m.Body()}
	}
	f.Flags, f.Type = f.Flags&^wire.HasHeaders|wire.HasType, []byte(interop.EncodedBodyType)
	return Message{Exchange: m.Exchange, Key: m.Key, Props: f.Append(nil), Body: appendSections(nil, m)}
}

// convertedHeadersMax limits the headers of a converted message. AMQP 0-9-1 sends all properties in one frame, which
// by default has at most 128 KiB, including what a delivery adds. If the headers are larger, the body contains the
// whole encoded message instead.
const convertedHeadersMax = 96 << 10

// appendSections appends all sections of m except the header.
func appendSections(b []byte, m *interop.Message10) []byte {
	return append(append(m.AppendBare(append(b, m.Annotations...)), m.Value...), m.Footer...)
}

// In reads a record of a stream's batch. What a client of Kafka's sent is plain, whatever its
// headers are called.
func In(h *record.Header, r *core.Record, queue string) Message {
	m := Message{Key: []byte(queue), Body: r.Value}
	if convert.Gathered(h) {
		m = Of(r, queue)
	} else {
		m.Props = interop.Properties(r)
	}
	if h.Codec() != record.None { // a message keeps no more alive than itself
		m.Body = bytes.Clone(m.Body)
	}
	return m
}

// Version gives the version of a record's header, or 0.
func Version(r *core.Record) byte {
	if h := storedHeader(r); h != nil {
		return h[0]
	}
	return 0
}

// storedHeader returns the value of the record's AMQP header, or nil if it is missing or empty.
func storedHeader(r *core.Record) []byte {
	for i := range r.Headers {
		if h := &r.Headers[i]; h.Key == header && len(h.Value) > 0 {
			return h.Value
		}
	}
	return nil
}

func decode(b []byte) (m Message, ok bool) {
	l, ok := interop.ReadLetter(b)
	return Message{Exchange: l.Exchange, Key: l.Key, Props: l.Props}, ok
}

// WithHeader gives properties with one header put in place of any of that name.
func WithHeader(p wire.Properties, name string, v wire.Value) wire.Properties {
	var f wire.Fields
	if _, err := f.Read(p); err != nil {
		return p
	}
	headers := append(wire.Table(nil), f.Headers.Without(name)...)
	f.Headers = headers.Put(name, v)
	f.Flags |= wire.HasHeaders
	return f.Append(nil)
}

// Expiration reads the property of that name, in milliseconds.
func Expiration(b []byte) (ms int64, err *wire.Error) {
	n, e := strconv.ParseInt(string(b), 10, 64)
	switch {
	case e != nil:
		return 0, wire.Errorf(wire.PreconditionFailed, "invalid expiration '%s': no_integer", b)
	case n < 0:
		return 0, wire.Errorf(wire.PreconditionFailed, "invalid expiration '%s': {value_negative,%d}",
			b, n)
	case n > ExpiryMsMax:
		return 0, wire.Errorf(wire.PreconditionFailed,
			"invalid expiration '%s': {value_too_large,%d}", b, n)
	}
	return n, nil
}

// ExpiryMsMax is the longest time to live, of messages and queues: 10 years.
const ExpiryMsMax = 315_360_000_000

// Copies reads the further routing keys that a message's headers CC and BCC name.
func Copies(headers wire.Table) (keys [][]byte, err error) {
	for _, name := range [...]string{"CC", "BCC"} {
		v, ok := headers.Get(name)
		if !ok {
			continue
		}
		a, ok := v.Array()
		if !ok {
			return nil, wire.Errorf(wire.PreconditionFailed,
				"invalid message: {unacceptable_type_in_header,\"%s\",%s}", name, v.TypeName())
		}
		for e, rest, ok := a.Next(); ok; e, rest, ok = rest.Next() {
			if text, ok := e.Text(); ok {
				keys = append(keys, text)
			}
		}
	}
	return keys, nil
}
