package message

import (
	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/interop"
	"trine/internal/protocol/rabbitmq/wire"
)

// The broker moves messages between its own queues over in-process AMQP 0-9-1 connections. To avoid a conversion, an
// AMQP 1.0 message travels in an envelope: a 0-9-1 message whose body is the encoded message, and whose only property
// is a marker in the obsolete field cluster-id. Other connections neither receive nor open envelopes.

const envelopeMarker = "trine-amqp-1.0"

var envelopeProperties = (&wire.Fields{Flags: wire.HasClusterID, ClusterID: []byte(envelopeMarker)}).Append(nil)

// IsEnvelope reports whether a message that is published on an envelope connection is an envelope.
func IsEnvelope(f *wire.Fields) bool { return string(f.ClusterID) == envelopeMarker }

// Envelop returns the message that an envelope connection receives for the record r, whose 0-9-1 form is m. That is
// an envelope if r was published with AMQP 1.0 or the stream protocol, and otherwise m. The annotations are those of
// core.Lend.
func Envelop(m Message, r *core.Record, annotations []byte) Message {
	var m10 interop.Message10
	if m10.Read(storedHeader(r), r.Value) {
		if len(annotations) > 0 {
			m10.Annotations = withAnnotations(m10.Annotations, mapOf(annotations))
		}
		m.Props, m.Body = envelopeProperties, appendSections(m10.Header.Append(nil), &m10)
		return m
	}
	var f wire.Fields
	if _, err := f.Read(m.Props); err == nil && IsEnvelope(&f) { // its publisher has forged the marker
		f.Flags &^= wire.HasClusterID
		m.Props = f.Append(nil)
	}
	return m
}

// WithoutUserID returns an encoded AMQP 1.0 message without its user-id property. If it has none, the result is
// payload itself.
func WithoutUserID(payload []byte) []byte {
	var s encoding.Sections
	if s.Split(payload) != nil || s.Property(encoding.UserID).IsNull() {
		return payload
	}
	offset := len(s.Header) + len(s.DeliveryAnnotations) + len(s.MessageAnnotations)
	b := append(make([]byte, 0, len(payload)), payload[:offset]...)
	b, start := encoding.BeginCompound(encoding.AppendDescriptor(b, encoding.SectionProperties))
	for property, v := range s.AllProperties() {
		if encoding.Property(property) == encoding.UserID {
			v = encoding.Value{}
		}
		b = encoding.AppendValue(b, v)
	}
	return append(encoding.EndFields(b, start), payload[offset+len(s.Properties):]...)
}

// OriginalQueue returns the queue in which a message, which may be in an envelope, was first dead-lettered. It returns
// "" for a message that is not a dead letter.
func OriginalQueue(p wire.Properties, body []byte) string {
	const name = "x-first-death-queue"
	var f wire.Fields
	if _, err := f.Read(p); err != nil {
		return ""
	} else if !IsEnvelope(&f) {
		return f.Headers.Text(name)
	}
	var s encoding.Sections
	if s.Split(body) != nil {
		return ""
	}
	value, _ := s.MessageAnnotations.Value().Get(name)
	queue, _ := value.Text()
	return string(queue)
}
