package message

import (
	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/interop"
	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/wire"
)

// Retained is a message that a delayed-message or recent-history exchange has stored, and that is routed again. It
// stays in the format in which it was published.
type Retained struct {
	Key    []byte
	More   [][]byte // additional routing keys
	Fields wire.Fields

	version   byte
	message   Message
	message10 interop.Message10
}

// ReadRetained decodes a record that the named exchange has stored.
func ReadRetained(r *core.Record, exchange string) (*Retained, error) {
	m := &Retained{version: Version(r)}
	if m.version == interop.Sectioned && m.message10.Read(storedHeader(r), r.Value) {
		m.Key = m.message10.Key
		m.message10.RoutingFields(&m.Fields)
	} else {
		if m.version != Forwarded {
			m.version = Plain
		}
		m.message = Of(r, exchange)
		m.Key = m.message.Key
		if _, err := m.Fields.Read(m.message.Props); err != nil {
			return nil, err
		}
	}
	m.More, _ = Copies(m.Fields.Headers) // checked when it was published
	return m, nil
}

// RoutingFields returns the properties by which exchanges route a record.
func RoutingFields(r *core.Record) *wire.Fields {
	m, err := ReadRetained(r, "")
	if err != nil {
		return &wire.Fields{}
	}
	return &m.Fields
}

// EndDelay negates x-delay, so that the message is not delayed again. In an AMQP 1.0 message, it sets the annotation
// even if the publisher used an application property, because the bare message must not change.
func (m *Retained) EndDelay() {
	m.Fields.Headers = route.Undelayed(m.Fields.Headers)
	if m.version != interop.Sectioned {
		m.message.Props = m.Fields.Append(nil)
		return
	}
	if v, ok := m.Fields.Headers.Get("x-delay"); ok {
		ms, _ := v.Int()
		b, start := encoding.BeginCompound(nil)
		b = encoding.EndMap(encoding.AppendLong(encoding.AppendSymbol(b, "x-delay"), ms), start, 1)
		m.message10.Annotations = withAnnotations(m.message10.Annotations, mapOf(b))
	}
}

// Record returns the record for a queue in which the message is enqueued now.
func (m *Retained) Record(s *Slab, now core.Stamp) core.Record {
	return m.record(s, now, WithoutBCC(m.message.Props, &m.Fields))
}

// RetainedRecord returns the record for another exchange that stores the message. It keeps all routing keys.
func (m *Retained) RetainedRecord(s *Slab) core.Record {
	r := m.record(s, 0, m.message.Props)
	r.Expires, r.Priority, r.HasPriority = 0, 0, false
	return r
}

func (m *Retained) record(s *Slab, now core.Stamp, props wire.Properties) core.Record {
	if m.version == interop.Sectioned {
		return s.record10(now, &m.message10)
	}
	r := s.Record(now, m.message.Exchange, m.Key, props, &m.Fields, m.message.Body)
	r.Headers[0].Value[0] = m.version
	return r
}
