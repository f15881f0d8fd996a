package management

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	"trine/internal/front/interop"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/apijson"
	amqpinterop "trine/internal/protocol/rabbitmq/interop"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/bulk"
)

// publishEncoder converts the messages of a batch to AMQP. It parses repeated attributes only once.
type publishEncoder struct {
	target *bulk.Target
	conn   *amqp091.LocalConn

	attributes string // from which the remaining fields were parsed
	exchange   string // to which the message was first published, if it keeps that in a queue
	routingKey string
	properties wire.Properties
	fields     wire.Fields
}

func (e *publishEncoder) encode(m *bulk.Message) (amqp091.LocalMessage, error) {
	if e.properties == nil || string(m.Attributes) != e.attributes {
		if err := e.parse(m.Attributes); err != nil {
			return amqp091.LocalMessage{}, err
		}
	}
	out := amqp091.LocalMessage{Key: e.target.Name, Properties: e.properties, Body: m.Body}
	shownKey := "" // the routing key, if consumers of other protocols see it as the message's key
	if e.target.Kind == bulk.Exchange {
		out.Key = cmp.Or(e.routingKey, string(m.Key))
		shownKey = out.Key
	} else if e.exchange != "" {
		out.Origin, shownKey = amqp091.Origin{Exchange: e.exchange, Key: e.routingKey}, e.routingKey
	}
	if len(shownKey) > wire.ShortMax {
		return out, fmt.Errorf("a routing key of %d bytes exceeds the limit of %d", len(shownKey), wire.ShortMax)
	}
	if m.Key != nil && (e.target.Kind != bulk.Exchange && shownKey == "" || shownKey != string(m.Key)) {
		out.Properties = message.WithHeader(out.Properties, interop.KeyHeader, wire.Value{Type: wire.TypeString, Raw: m.Key})
	}
	if m.Body == nil {
		out.Properties = message.WithHeader(out.Properties, interop.TombstoneHeader, wire.Value{Type: wire.TypeBool, Raw: []byte{1}})
	}
	if len(out.Properties) > propertiesMax {
		return out, fmt.Errorf("key, headers and properties of %d bytes exceed the limit of %d", len(out.Properties), propertiesMax)
	}
	return out, nil
}

// propertiesMax keeps a content header within the default frame size, so that consumers can receive it.
const propertiesMax = 128<<10 - 20

// numericProperties has the greatest value of each property that is a number.
var numericProperties = map[string]uint64{"delivery_mode": 2, "priority": math.MaxUint8, "timestamp": math.MaxInt64}

func (e *publishEncoder) parse(attributes []byte) error {
	a, err := bulk.ParseAttributes(attributes, bulk.AMQPProperties)
	if err != nil {
		return err
	}
	o := object{"delivery_mode": json.Number("2")}
	for name, value := range a.Properties {
		text := string(bulk.ValueBytes(value))
		if most, numeric := numericProperties[name]; numeric {
			if n, err := strconv.ParseUint(text, 10, 64); err != nil || n > most {
				return fmt.Errorf("invalid property %s %q (expected an integer from 0 to %d)", name, text, most)
			}
		}
		o[name] = text
	}
	if len(a.Headers) > 0 {
		o["headers"] = decodeBinary(a.Headers)
	}
	if e.properties, err = fieldsOf(o); err != nil {
		var t *apijson.Error
		if errors.As(err, &t) {
			err = errors.New("invalid headers or properties: " + t.Reason())
		}
		return err
	}
	if len(a.Exchange) > wire.ShortMax {
		return fmt.Errorf("an exchange name of %d bytes exceeds the limit of %d", len(a.Exchange), wire.ShortMax)
	}
	// Consumers may rely on the permissions for an exchange, so a user can claim only what they could publish there.
	if e.exchange = a.Exchange; e.exchange != "" && !e.conn.MayPublish(a.Exchange, a.RoutingKey) {
		e.exchange = ""
	}
	e.attributes, e.routingKey, e.fields = string(attributes), a.RoutingKey, wire.Fields{}
	if _, err := e.fields.Read(e.properties); err != nil {
		return err
	}
	if len(a.HeaderTypes) > 0 {
		if e.fields.Headers, err = e.fields.Headers.WithTypes(a.HeaderTypes); err != nil {
			e.properties = nil
			return fmt.Errorf("header_types does not match the header %w", err)
		}
		e.properties = e.fields.Append(nil)
	}
	if e.fields.Flags&wire.HasExpiration != 0 {
		if _, err := message.Expiration(e.fields.Expiration); err != nil {
			return fmt.Errorf("invalid property expiration %q (expected milliseconds)", e.fields.Expiration)
		}
	}
	return nil
}

// decodeBinary replaces each {"base64": "..."} in a JSON value with a string of its bytes.
func decodeBinary(value any) any {
	if b, ok := bulk.Binary(value); ok {
		return string(b)
	}
	switch value := value.(type) {
	case object:
		for name, v := range value {
			value[name] = decodeBinary(v)
		}
	case []any:
		for i, v := range value {
			value[i] = decodeBinary(v)
		}
	}
	return value
}

// encodeBinary is the inverse of decodeBinary. It also replaces the numbers that JSON cannot express with strings.
func encodeBinary(value any) any {
	switch value := value.(type) {
	case string:
		return bulk.HeaderValue(append([]byte{}, value...))
	case float64:
		if math.IsNaN(value) || math.IsInf(value, 0) {
			return fmt.Sprint(value)
		}
	case object:
		if _, ambiguous := bulk.Binary(value); ambiguous { // a table that looks like a binary value
			return object{"base64": object{"base64": base64.StdEncoding.EncodeToString([]byte(value["base64"].(string)))}}
		}
		for name, v := range value {
			value[name] = encodeBinary(v)
		}
	case []any:
		for i, v := range value {
			value[i] = encodeBinary(v)
		}
	}
	return value
}

// present is the inverse of publishEncoder.encode. It sets the key and body of m, and the fields of a unless it is nil.
func present(from *amqp091.LocalMessage, t *bulk.Target, m *bulk.Message, a *bulk.Attributes) {
	var f wire.Fields
	if _, err := f.Read(from.Properties); err != nil {
		f = wire.Fields{}
	}
	m.Key = amqpinterop.KeyOf(&f, []byte(from.Exchange), []byte(from.Key))
	m.Body = interop.Body(from.Body)
	converted := []string{interop.KeyHeader}
	if v, ok := f.Headers.Get(interop.TombstoneHeader); ok && len(from.Body) == 0 {
		if yes, _ := v.Bool(); yes {
			m.Body, converted = nil, append(converted, interop.TombstoneHeader)
		}
	}
	if a == nil {
		return
	}
	if a.Redelivered = from.Redelivered; from.Exchange != "" {
		a.Exchange, a.RoutingKey = from.Exchange, from.Key
	}
	a.Properties, _ = encodeBinary(propertiesOf(from.Properties)).(object)
	a.Headers, _ = a.Properties["headers"].(object)
	delete(a.Properties, "headers")
	maps.DeleteFunc(a.Headers, func(name string, _ any) bool { return slices.Contains(converted, name) })
	if t.HeaderTypes {
		a.HeaderTypes = f.Headers.Without(converted...).LostTypes()
	}
}
