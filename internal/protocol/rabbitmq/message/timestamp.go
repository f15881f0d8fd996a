package message

import (
	"slices"

	"trine/internal/core"
	frontinterop "trine/internal/front/interop"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/interop"
	"trine/internal/protocol/rabbitmq/wire"
)

// TimestampInterceptor records in each message when the broker received it, as RabbitMQ's incoming message interceptor
// set_header_timestamp does.
type TimestampInterceptor struct {
	Enabled   bool
	Overwrite bool // it replaces the values that the publisher has set
}

// ApplyToFields sets the property timestamp and the header timestamp_in_ms. It does not modify the bytes that f refers to.
func (t TimestampInterceptor) ApplyToFields(f *wire.Fields, now core.Stamp) {
	if t.Overwrite || f.Flags&wire.HasTimestamp == 0 {
		f.Flags, f.Timestamp = f.Flags|wire.HasTimestamp, uint64(now/1000)
	}
	if _, isSet := f.Headers.Get(frontinterop.StampHeader); t.Overwrite || !isSet {
		others := slices.Clip(f.Headers.Without(frontinterop.StampHeader))
		f.Flags, f.Headers = f.Flags|wire.HasHeaders, others.PutInt(frontinterop.StampHeader, int64(now))
	}
}

// ApplyToRecord replaces the header of a record from Slab.Record or Slab.Record10. An AMQP 1.0 message gets
// annotations, because its bare message must not change.
func (t TimestampInterceptor) ApplyToRecord(r *core.Record, now core.Stamp) {
	stored := storedHeader(r)
	if l, ok := interop.ReadLetter(stored); ok {
		var f wire.Fields
		if _, err := f.Read(l.Props); err == nil { // checked when the message arrived
			t.ApplyToFields(&f, now)
			r.Headers = Headers(stored[0], l.Exchange, l.Key, f.Append(nil))
		}
		return
	}
	var m interop.Message10
	if Version(r) != interop.Sectioned || !m.Read(stored, r.Value) {
		return
	}
	b, start := encoding.BeginCompound(nil)
	b = encoding.AppendTimestamp(encoding.AppendSymbol(b, interop.AnnotationReceivedTime), int64(now))
	pairs := 1
	sections := encoding.Sections{Properties: m.Properties}
	_, hasOverride := m.Annotations.Value().Get(interop.AnnotationTimestamp)
	if t.Overwrite && (hasOverride || !sections.Property(encoding.CreationTime).IsNull()) {
		b = encoding.AppendTimestamp(encoding.AppendSymbol(b, interop.AnnotationTimestamp), int64(now))
		pairs++
	}
	m.Annotations = withAnnotations(m.Annotations, mapOf(encoding.EndMap(b, start, pairs)))
	r.Headers = []core.Header{{Key: header, Value: m.AppendStored(make([]byte, 0, m.StoredSize()))}}
}
