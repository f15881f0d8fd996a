package mapping

import (
	"encoding/binary"
	"math"
	"net/url"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/interop"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/protocol/rabbitmq/mqtttopic"
	"trine/internal/protocol/rabbitmq/topickey"
	amqp "trine/internal/protocol/rabbitmq/wire"
)

// RabbitMQ's headers for properties of MQTT 5.0.
const (
	responseTopicHeader = "x-reply-to-topic"
	correlationHeader   = "x-correlation-id"
)

const (
	shortStringMax = 255
	// mappedMax is the size up to which properties are also stored in the form that AMQP consumers expect.
	mappedMax = 8 << 10
)

// setProperties adds the properties of a PUBLISH packet to f. If the result does not convert back to the same
// properties, it also adds them in MQTT's own encoding.
func setProperties(f *amqp.Fields, p wire.Properties) {
	if p.MessageExpiry.Present {
		f.Flags, f.Expiration = f.Flags|amqp.HasExpiration, expiration(p.MessageExpiry.Value)
	}
	p.MessageExpiry, p.TopicAlias = wire.Optional[uint32]{}, wire.Optional[uint16]{}
	if p.Size() > mappedMax || !mapProperties(f, &p) {
		f.Headers = f.Headers.Put(propertiesHeader, amqp.Value{Type: amqp.TypeBytes, Raw: p.Append(nil)})
	}
}

// mapProperties applies RabbitMQ's mapping, and reports whether it has lost nothing.
func mapProperties(f *amqp.Fields, p *wire.Properties) (exact bool) {
	exact = !p.PayloadFormat.Present
	if t := p.ContentType; t.Present && len(t.Value) <= shortStringMax {
		f.Flags, f.ContentType = f.Flags|amqp.HasContentType, []byte(t.Value)
	} else if t.Present {
		exact = false
	}
	if t := p.ResponseTopic; t.Present {
		key := topickey.Address(t.Value)
		f.Headers = f.Headers.PutString(responseTopicHeader, key)
		exact = exact && topickey.Topic([]byte(key)) == t.Value
	}
	if c := p.CorrelationData; c.Present && len(c.Value) <= shortStringMax && mqtttopic.ValidString(string(c.Value)) {
		f.Flags, f.CorrelationID = f.Flags|amqp.HasCorrelationID, c.Value
	} else if c.Present {
		f.Headers = f.Headers.PutString(correlationHeader, string(c.Value))
	}
	for _, u := range p.User {
		if _, repeated := f.Headers.Get(u.Name); repeated || len(u.Name) > shortStringMax || reserved(u.Name) {
			exact = false
		} else {
			f.Headers = f.Headers.PutString(u.Name, u.Value)
		}
	}
	return exact
}

// reserved reports whether a header has a meaning for the broker, and so is not a user property.
func reserved(name string) bool {
	return strings.HasPrefix(name, headerPrefix) || name == responseTopicHeader || name == correlationHeader ||
		name == "CC" || name == "BCC"
}

// Properties returns the message's properties for an MQTT 5.0 subscriber. exchange is the name of MQTT's exchange.
func (s *Stored) Properties(now core.Stamp, exchange string) (p wire.Properties) {
	f := &s.fields
	if v, ok := f.Headers.Get(propertiesHeader); ok {
		if _, err := p.Decode(wire.TypeWill, v.Raw); err != nil { // unlike a PUBLISH, a will has no alias or identifiers
			p = wire.Properties{}
		}
		p.WillDelay, p.MessageExpiry = wire.Optional[uint32]{}, wire.Optional[uint32]{}
	} else {
		unmapProperties(&p, f, exchange)
	}
	if s.expires != 0 {
		p.MessageExpiry = wire.Some(SecondsLeft(now, s.expires))
	}
	return p
}

func unmapProperties(p *wire.Properties, f *amqp.Fields, exchange string) {
	if f.Flags&amqp.HasContentType != 0 && mqtttopic.ValidString(string(f.ContentType)) {
		p.ContentType = wire.Some(string(f.ContentType))
	}
	if string(f.Type) == interop.EncodedBodyType {
		p.ContentType = wire.Some("message/vnd.rabbitmq.amqp")
	}
	if f.Flags&amqp.HasCorrelationID != 0 {
		p.CorrelationData = wire.Some(f.CorrelationID)
	}
	if f.Flags&amqp.HasReplyTo != 0 { // the address of an AMQP 1.0 requester
		if key, ok := strings.CutPrefix(string(f.ReplyTo), "/exchanges/"+url.PathEscape(exchange)+"/"); ok {
			if key, err := url.PathUnescape(key); err == nil {
				p.ResponseTopic = wire.Some(topickey.Topic([]byte(key)))
			}
		}
	}
	for name, v, rest, ok := f.Headers.Next(); ok; name, v, rest, ok = rest.Next() {
		text, isText := headerText(v)
		switch name := string(name); {
		case name == correlationHeader && !p.CorrelationData.Present && len(v.Raw) <= wire.MaxStringSize:
			if data, ok := v.Text(); ok {
				p.CorrelationData = wire.Some(data)
			}
		case !isText || !mqtttopic.ValidString(text):
		case name == responseTopicHeader && text != "":
			p.ResponseTopic = wire.Some(topickey.Topic([]byte(text)))
		case !reserved(name) && mqtttopic.ValidString(name):
			p.User = append(p.User, wire.UserProperty{Name: name, Value: text})
		}
	}
}

// headerText returns the value of a user property for a header. Tables, arrays and binary values have none.
func headerText(v amqp.Value) (string, bool) {
	switch v.Type {
	case amqp.TypeString:
		return string(v.Raw), true
	case amqp.TypeVoid:
		return "", true
	case amqp.TypeTimestamp:
		return strconv.FormatUint(binary.BigEndian.Uint64(v.Raw), 10), true
	case amqp.TypeFloat:
		return strconv.FormatFloat(float64(math.Float32frombits(binary.BigEndian.Uint32(v.Raw))), 'g', -1, 32), true
	case amqp.TypeDouble:
		return strconv.FormatFloat(math.Float64frombits(binary.BigEndian.Uint64(v.Raw)), 'g', -1, 64), true
	}
	if b, ok := v.Bool(); ok {
		return strconv.FormatBool(b), true
	}
	n, ok := v.Int()
	return strconv.FormatInt(n, 10), ok
}
