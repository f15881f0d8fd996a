package message

import (
	"trine/internal/core"
	"trine/internal/core/record"
	frontinterop "trine/internal/front/interop"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/interop"
	"trine/internal/protocol/rabbitmq/wire"
)

// Delivery contains what a queue or stream adds to a message that it delivers with AMQP 1.0.
type Delivery struct {
	Redelivered   bool
	DeliveryCount uint32 // failed deliveries
	Annotations   []byte // core.Lend.Annotations

	// AcquiredCount is the number of earlier deliveries from a quorum queue. Unless it is 0, it is sent as the
	// annotation x-acquired-count, and a DeliveryCount other than 0 as x-delivery-count.
	AcquiredCount uint32

	HasOffset bool // adds the annotation x-stream-offset
	Offset    core.Offset
}

// Encoder encodes records of any protocol as AMQP 1.0 messages. Load a record, and then call the other methods. Their
// results are valid until the next load.
//
// The zero value is ready to use. A reused Encoder does not allocate, except for records of Kafka and RocketMQ,
// 0-9-1 dead letters, and deliveries with modified annotations.
type Encoder struct {
	// ReceivedTime also converts the header timestamp_in_ms of a 0-9-1 message to the annotation
	// x-opt-rabbitmq-received-time. Set it if the timestamp interceptor is enabled.
	ReceivedTime bool

	message  interop.Message10
	buffer   []byte // converted sections
	queue    []byte
	sections encoding.Sections
	header   [24]byte
}

// retainedBufferMax limits the memory that an Encoder keeps after a message with large headers.
const retainedBufferMax = 16 << 10

// Load selects a record of the named queue.
func (e *Encoder) Load(r *core.Record, queue string) {
	e.reset(queue)
	stored := storedHeader(r)
	if e.message.Read(stored, r.Value) {
		if stored[0] == interop.Opaque {
			e.message.Key = e.queue
		}
		return
	}
	l, ok := interop.ReadLetter(stored)
	if !ok {
		p := convert.Of(r)
		e.loadPlain(&p)
		return
	}
	var f wire.Fields
	if _, err := f.Read(l.Props); err != nil {
		f = wire.Fields{}
	}
	e.message = interop.Message10{Exchange: l.Exchange, Key: l.Key, DeadLettered: stored[0] == Forwarded}
	e.convert(&f, r.Value, 0)
}

// LoadFromBatch selects a record of the named stream. The record is part of the batch h.
func (e *Encoder) LoadFromBatch(h *record.Header, r *core.Record, stream string) {
	if convert.Gathered(h) {
		e.Load(r, stream)
		return
	}
	e.reset(stream)
	e.loadPlain(r)
}

// Release drops the Encoder's references to the loaded record. Call it when a consumer becomes idle.
func (e *Encoder) Release() { e.message, e.sections = interop.Message10{}, encoding.Sections{} }

func (e *Encoder) reset(queue string) {
	if cap(e.buffer) > retainedBufferMax {
		e.buffer = nil
	}
	e.buffer, e.queue = e.buffer[:0], append(e.queue[:0], queue...)
}

func (e *Encoder) loadPlain(r *core.Record) {
	f := interop.PlainFields(r)
	if r.Stamp > 0 { // creation-time has milliseconds
		f.Headers = f.Headers.Without(frontinterop.StampHeader)
	}
	f.Headers = withLastValues(f.Headers)
	e.message = interop.Message10{Key: e.queue}
	e.convert(&f, r.Value, max(int64(r.Stamp), 0))
}

// withLastValues replaces the values of a repeated record header with the last one, because an application property
// cannot be a list.
func withLastValues(headers wire.Table) (t wire.Table) {
	for name, v, rest, ok := headers.Next(); ok; name, v, rest, ok = rest.Next() {
		if values, isArray := v.Array(); isArray && !interop.IsAnnotationName(name) {
			for item, more, ok := values.Next(); ok; item, more, ok = more.Next() {
				v = item
			}
		}
		t = t.Put(string(name), v)
	}
	return t
}

// Sections returns the header, the annotations, the properties and the application properties, for filters.
func (e *Encoder) Sections() *encoding.Sections {
	m := &e.message
	e.sections = encoding.Sections{Header: m.Header.Append(e.header[:0]), MessageAnnotations: m.Annotations,
		Properties: m.Properties, ApplicationProperties: m.ApplicationProperties}
	return &e.sections
}

// Append appends the complete message.
func (e *Encoder) Append(b []byte, d *Delivery) []byte {
	head, value, footer := e.Parts(b, d)
	return append(append(head, value...), footer...)
}

// Parts is like [Encoder.Append], but does not copy the body. It appends the start of the message to b, and returns
// the two parts that follow, which refer to the record.
func (e *Encoder) Parts(b []byte, d *Delivery) (head, value, footer []byte) {
	m := &e.message
	h := m.Header
	if d.DeliveryCount > 0 { // otherwise, a dead letter keeps the count that it had in its source queue
		h.DeliveryCount = d.DeliveryCount
	}
	h.FirstAcquirer = !d.Redelivered && h.DeliveryCount == 0 && !m.DeadLettered
	b = e.appendAnnotations(h.Append(b), d)
	return m.AppendBare(b), m.Value, m.Footer
}

// The annotations that a delivery may add.
const (
	offsetAnnotation        = "x-stream-offset"
	acquiredCountAnnotation = "x-acquired-count"
	deliveryCountAnnotation = "x-delivery-count"
)

// sets reports whether the delivery has its own value for an annotation.
func (d *Delivery) sets(name string) bool {
	switch name {
	case interop.AnnotationExchange, interop.AnnotationRoutingKey:
		return true
	case offsetAnnotation:
		return d.HasOffset
	case acquiredCountAnnotation:
		return d.AcquiredCount > 0
	case deliveryCountAnnotation:
		return d.AcquiredCount > 0 && d.DeliveryCount > 0
	}
	return false
}

func (e *Encoder) appendAnnotations(b []byte, d *Delivery) []byte {
	m := &e.message
	b, start := encoding.BeginCompound(encoding.AppendDescriptor(b, encoding.SectionMessageAnnotations))
	b = appendText(encoding.AppendSymbol(b, interop.AnnotationExchange), m.Exchange)
	b = appendText(encoding.AppendSymbol(b, interop.AnnotationRoutingKey), m.Key)
	pairs := 2
	number := func(name string, n int64) {
		if d.sets(name) {
			b = encoding.AppendLong(encoding.AppendSymbol(b, name), n)
			pairs++
		}
	}
	number(offsetAnnotation, int64(d.Offset))
	number(acquiredCountAnnotation, int64(d.AcquiredCount))
	number(deliveryCountAnnotation, int64(d.DeliveryCount))

	annotations := m.Annotations
	if len(d.Annotations) > 0 {
		annotations = withAnnotations(annotations, mapOf(d.Annotations))
	}
	if len(annotations) == 0 {
		return encoding.EndMap(b, start, pairs)
	}
	for key, v := range annotations.Value().Pairs {
		// The length check keeps the conversion to a string free of allocations.
		if name, _ := key.Text(); len(name) > len(acquiredCountAnnotation) || !d.sets(string(name)) {
			b = encoding.AppendValue(encoding.AppendValue(b, key), v)
			pairs++
		}
	}
	return encoding.EndMap(b, start, pairs)
}
