package interop

import (
	"bytes"
	"net/url"
	"strconv"
	"unicode/utf8"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/wire"
)

// Names that RabbitMQ uses when it converts between AMQP 0-9-1 and AMQP 1.0.
const (
	EncodedBodyType = "amqp-1.0" // the type of a 0-9-1 message whose body consists of encoded sections
	QueueAddress    = "/queues/" // the prefix of a queue's address
	UUIDPrefix      = "urn:uuid:"

	AnnotationType       = "x-basic-type"
	AnnotationCC         = "x-cc"
	AnnotationDeaths     = "x-opt-deaths"
	AnnotationExchange   = "x-exchange"
	AnnotationRoutingKey = "x-routing-key"

	// AnnotationReceivedTime is the result of the timestamp interceptor, and corresponds to the header timestamp_in_ms.
	AnnotationReceivedTime = "x-opt-rabbitmq-received-time"
	// AnnotationTimestamp replaces creation-time as the 0-9-1 property timestamp. RabbitMQ does not have it.
	AnnotationTimestamp = "x-basic-timestamp"
)

// IsAnnotationName reports whether a 0-9-1 header of this name corresponds to a message annotation.
func IsAnnotationName(name []byte) bool { return len(name) >= 2 && name[0] == 'x' && name[1] == '-' }

// Fields converts everything except the body to AMQP 0-9-1 properties. It overwrites the buffer f.Headers.
func (m *Message10) Fields(f *wire.Fields) { m.fields(f, false) }

// RoutingFields is like [Message10.Fields], but omits application properties named CC and BCC, because only the
// annotation x-cc adds routing keys to an AMQP 1.0 message.
func (m *Message10) RoutingFields(f *wire.Fields) { m.fields(f, true) }

func (m *Message10) fields(f *wire.Fields, routing bool) {
	*f = wire.Fields{Headers: f.Headers[:0]}
	if m.Header.Durable {
		f.Flags, f.DeliveryMode = wire.HasDeliveryMode, wire.Persistent
	}
	if m.Header.HasPriority {
		f.Flags, f.Priority = f.Flags|wire.HasPriority, m.Header.Priority
	}
	if m.Header.HasTTL {
		f.Flags, f.Expiration = f.Flags|wire.HasExpiration, strconv.AppendUint(nil, uint64(m.Header.TTL), 10)
	}
	if len(m.Annotations) > 0 {
		annotations := m.Annotations.Value()
		f.Headers = AppendAnnotations(f.Headers, annotations)
		v, _ := annotations.Get(AnnotationType)
		setShort(f, wire.HasType, &f.Type, v)
	}
	if len(m.DataConstructor) == 0 && !m.hasDataSections() {
		f.Flags, f.Type = f.Flags|wire.HasType, []byte(EncodedBodyType)
	}
	if len(m.Properties) > 0 {
		m.convertProperties(f)
	}
	if len(m.Annotations) > 0 {
		m.convertTimestamp(f)
	}
	if len(m.ApplicationProperties) > 0 {
		f.Headers = appendApplicationProperties(f.Headers, m.ApplicationProperties.Value(), routing)
	}
	if len(f.Headers) > 0 {
		f.Flags |= wire.HasHeaders
	}
}

func (m *Message10) allProperties() [encoding.PropertyCount]encoding.Value {
	s := encoding.Sections{Properties: m.Properties}
	return s.AllProperties()
}

func (m *Message10) convertProperties(f *wire.Fields) {
	p := m.allProperties()
	setID(f, wire.HasMessageID, &f.MessageID, "x-message-id", p[encoding.MessageID])
	setID(f, wire.HasCorrelationID, &f.CorrelationID, "x-correlation-id", p[encoding.CorrelationID])
	setShort(f, wire.HasContentType, &f.ContentType, p[encoding.ContentType])
	setShort(f, wire.HasContentEncoding, &f.ContentEncoding, p[encoding.ContentEncoding])
	setShort(f, wire.HasAppID, &f.AppID, p[encoding.GroupID])
	setShort(f, wire.HasUserID, &f.UserID, p[encoding.UserID])
	if ms, ok := p[encoding.CreationTime].Timestamp(); ok && ms >= 0 {
		f.Flags, f.Timestamp = f.Flags|wire.HasTimestamp, uint64(ms/1000)
	}
	address, ok := p[encoding.ReplyTo].Text()
	if queue, isQueue := bytes.CutPrefix(address, []byte(QueueAddress)); isQueue {
		name, err := url.PathUnescape(string(queue))
		address, ok = []byte(name), err == nil
	}
	if ok && isShortString(address) {
		f.Flags, f.ReplyTo = f.Flags|wire.HasReplyTo, address
	}
}

// convertTimestamp applies the annotations of the timestamp interceptor to the property timestamp.
func (m *Message10) convertTimestamp(f *wire.Fields) {
	annotations := m.Annotations.Value()
	v, overridden := annotations.Get(AnnotationTimestamp)
	if !overridden && f.Flags&wire.HasTimestamp == 0 {
		v, _ = annotations.Get(AnnotationReceivedTime)
	}
	if ms, ok := v.Timestamp(); ok && ms >= 0 {
		f.Flags, f.Timestamp = f.Flags|wire.HasTimestamp, uint64(ms/1000)
	}
}

func isShortString(b []byte) bool { return len(b) <= wire.ShortMax && utf8.Valid(b) }

// setShort sets a property, if v is text that fits.
func setShort(f *wire.Fields, flag uint16, field *[]byte, v encoding.Value) {
	if b, ok := v.Bytes(); ok && isShortString(b) {
		f.Flags, *field = f.Flags|flag, b
	}
}

// setID sets the message ID or correlation ID. An ID that the property cannot represent becomes a header.
func setID(f *wire.Fields, flag uint16, field *[]byte, header string, v encoding.Value) {
	b, isBytes := v.Bytes()
	if id, ok := v.UUID(); ok {
		b, _ = id.AppendText(append(make([]byte, 0, len(UUIDPrefix)+36), UUIDPrefix...))
	} else if n, ok := v.Uint(); ok {
		b = strconv.AppendUint(nil, n, 10)
	} else if !isBytes {
		return
	}
	switch {
	case v.Type() == encoding.TypeBinary:
		f.Headers = f.Headers.Put(header, wire.Value{Type: wire.TypeBytes, Raw: b})
	case !isShortString(b):
		f.Headers = f.Headers.Put(header, wire.Value{Type: wire.TypeString, Raw: b})
	default:
		f.Flags, *field = f.Flags|flag, b
	}
}

// AppendAnnotations converts a map of message annotations to 0-9-1 headers, and appends them to t.
func AppendAnnotations(t wire.Table, annotations encoding.Value) wire.Table {
	for key, v := range annotations.Pairs {
		name, _ := key.Text()
		switch string(name) {
		case AnnotationCC:
			t = appendField(t, []byte("CC"), v, 1)
		case AnnotationDeaths:
			t = appendDeaths(t, v)
		case AnnotationReceivedTime:
			if ms, ok := v.Timestamp(); ok {
				t = t.PutInt(interop.StampHeader, ms)
			} else {
				t = appendField(t, name, v, 1)
			}
		case AnnotationExchange, AnnotationRoutingKey, "x-death":
		default:
			if IsAnnotationName(name) && !bytes.HasPrefix(name, []byte("x-basic-")) {
				t = appendField(t, name, v, 1)
			}
		}
	}
	return t
}

// appendApplicationProperties appends the properties whose names are not yet in t.
func appendApplicationProperties(t wire.Table, properties encoding.Value, routing bool) wire.Table {
	earlier := t
	var taken map[string]bool
	for key, v := range properties.Pairs {
		name, ok := key.Text()
		if !ok || routing && (string(name) == "CC" || string(name) == "BCC") {
			continue
		}
		if len(earlier) > 0 && (IsAnnotationName(name) || string(name) == "CC" || string(name) == interop.StampHeader) {
			if taken == nil {
				taken = FieldNames(earlier)
			}
			if taken[string(name)] {
				continue
			}
		}
		t = appendField(t, name, v, 1)
	}
	return t
}

// FieldNames returns the names in t as a set.
func FieldNames(t wire.Table) map[string]bool {
	set := map[string]bool{}
	for name, _, rest, ok := t.Next(); ok; name, _, rest, ok = rest.Next() {
		set[string(name)] = true
	}
	return set
}

func (m *Message10) hasDataSections() bool {
	first, _, _ := encoding.Cut(m.Value)
	return first.Descriptor() == encoding.SectionData
}

// Body returns the body that an AMQP 0-9-1 consumer receives: the content of the data sections, or else the encoded
// body sections and footer.
func (m *Message10) Body() []byte {
	if len(m.DataConstructor) > 0 || !m.hasDataSections() {
		return m.Value
	}
	joined := make([]byte, 0, len(m.Value))
	for v, rest, err := encoding.Cut(m.Value); err == nil; v, rest, err = encoding.Cut(rest) {
		data, _ := v.Bytes() // nothing for the footer
		joined = append(joined, data...)
	}
	return joined
}

// plainProperties are the properties that AMQP 0-9-1 lacks, with their header names in a plain record.
var plainProperties = []struct {
	property encoding.Property
	name     string
}{
	{encoding.To, "amqp.to"}, {encoding.Subject, "amqp.subject"},
	{encoding.AbsoluteExpiryTime, "amqp.absolute_expiry_time"}, {encoding.GroupSequence, "amqp.group_sequence"},
	{encoding.ReplyToGroupID, "amqp.reply_to_group_id"},
}

// plain10 is plain for an AMQP 1.0 message. Unlike a 0-9-1 consumer, other protocols receive the content of a string
// or binary amqp-value, all properties, and the creation time in milliseconds.
func plain10(r *core.Record, header []byte, headers []core.Header) (said int, ok bool) {
	var m Message10
	if !m.Read(header, r.Value) {
		return 0, false
	}
	var f wire.Fields
	m.Fields(&f)
	body := m.Body()
	if v, _, _ := encoding.Cut(m.Value); len(m.DataConstructor) == 0 && v.Descriptor() == encoding.SectionValue {
		if content, ok := v.Bytes(); ok {
			body, f.Flags = content, f.Flags&^wire.HasType
			annotation, _ := m.Annotations.Value().Get(AnnotationType)
			setShort(&f, wire.HasType, &f.Type, annotation)
		}
	}
	r.Value = body
	properties := m.allProperties()
	if ms, ok := properties[encoding.CreationTime].Timestamp(); ok && ms >= 0 {
		r.Stamp, f.Flags = core.Stamp(ms), f.Flags&^wire.HasTimestamp
	}
	for _, extra := range plainProperties {
		if v := properties[extra.property]; !v.IsNull() {
			if converted, ok := TableValue(v); ok {
				headers = append(headers, core.Header{Key: extra.name, Value: text(converted)})
			}
		}
	}
	return plainFields(r, headers, m.Exchange, m.Key, &f), true
}
