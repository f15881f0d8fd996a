package bulk

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"trine/internal/core"
)

// AttributesMax is the size limit of a produced message's attributes, in bytes of JSON.
const AttributesMax = 1 << 20

// Attributes is the metadata of a message.
type Attributes struct {
	// Headers are the application's headers. {"base64": "..."} is a binary value, and a list is a repeated header.
	Headers map[string]any `json:"headers,omitempty"`
	// HeaderTypes has the AMQP types of the headers that JSON cannot express. Other protocols ignore it.
	HeaderTypes map[string]any `json:"header_types,omitempty"`
	// Properties have the names in AMQPProperties and RocketMQProperties. A protocol stores the properties of
	// another protocol as headers.
	Properties map[string]any `json:"properties,omitempty"`
	RoutingKey string         `json:"routing_key,omitempty"` // routes a message that is produced to an exchange

	// The remaining fields describe a consumed message. If it is produced to a queue again, it keeps Exchange and
	// RoutingKey. System shows that a RocketMQ topic has accepted it before.
	Exchange    string            `json:"exchange,omitempty"`
	Redelivered bool              `json:"redelivered,omitempty"`
	System      map[string]string `json:"system_properties,omitempty"` // set by a RocketMQ broker or client library
}

// The names of message properties.
var (
	AMQPProperties = []string{"app_id", "cluster_id", "content_encoding", "content_type", "correlation_id",
		"delivery_mode", "expiration", "message_id", "priority", "reply_to", "timestamp", "type", "user_id"}
	RocketMQProperties = []string{"delay_ms", "deliver_at", "lite_topic", "message_group", "message_id", "priority", "tag"}
)

// Encode returns the attributes as JSON, or nil if there are none.
func (a *Attributes) Encode() ([]byte, error) {
	if len(a.Headers)+len(a.Properties)+len(a.System)+len(a.RoutingKey)+len(a.Exchange) == 0 && !a.Redelivered {
		return nil, nil
	}
	return json.Marshal(a)
}

// ParseAttributes decodes the attributes of a produced message. Properties whose names are not in own become headers.
func ParseAttributes(text []byte, own []string) (*Attributes, error) {
	a := &Attributes{}
	if len(text) > AttributesMax {
		return nil, fmt.Errorf("headers and properties of %d bytes exceed the limit of %d", len(text), AttributesMax)
	}
	if len(text) > 0 {
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		d.DisallowUnknownFields()
		if err := d.Decode(a); err != nil {
			return nil, fmt.Errorf("invalid attributes: %w", err)
		}
	}
	for name, value := range a.Properties {
		if slices.Contains(own, name) {
			continue
		}
		if !slices.Contains(AMQPProperties, name) && !slices.Contains(RocketMQProperties, name) {
			return nil, fmt.Errorf("unknown property %q (AMQP has %s; RocketMQ has %s)", name,
				strings.Join(AMQPProperties, ", "), strings.Join(RocketMQProperties, ", "))
		}
		delete(a.Properties, name)
		if _, taken := a.Headers[name]; !taken && name != "delivery_mode" { // topics are always persistent
			Set(&a.Headers, name, value)
		}
	}
	return a, nil
}

// Set stores a value in a map, which it creates if necessary.
func Set[V any](m *map[string]V, name string, value V) {
	if *m == nil {
		*m = map[string]V{}
	}
	(*m)[name] = value
}

// HeaderValue returns the JSON form of a header's value.
func HeaderValue(value []byte) any {
	switch {
	case value == nil:
		return nil
	case utf8.Valid(value):
		return string(value)
	}
	return map[string]string{"base64": base64.StdEncoding.EncodeToString(value)}
}

// Binary returns the bytes of a value of the form {"base64": "..."}, and reports whether it has that form.
func Binary(value any) ([]byte, bool) {
	object, _ := value.(map[string]any)
	text, ok := object["base64"].(string)
	if !ok || len(object) != 1 {
		return nil, false
	}
	b, err := base64.StdEncoding.DecodeString(text)
	return b, err == nil
}

// ValueBytes is the inverse of HeaderValue. Numbers, Booleans, lists and objects become JSON text.
func ValueBytes(value any) []byte {
	if b, ok := Binary(value); ok {
		return b
	}
	switch value := value.(type) {
	case nil:
		return nil
	case string:
		return []byte(value)
	}
	text, err := json.Marshal(value)
	core.Assert(err == nil, "failed to re-encode JSON value: %v", err)
	return text
}

// HeaderMap returns the JSON form of a record's headers.
func HeaderMap(headers []core.Header) (all map[string]any) {
	for _, h := range headers {
		AddHeader(&all, h.Key, HeaderValue(h.Value))
	}
	return all
}

// AddHeader adds a header to a map. The values of a repeated name become a list.
func AddHeader(headers *map[string]any, name string, value any) {
	if earlier, repeated := (*headers)[name]; repeated {
		list, ok := earlier.([]any)
		if !ok {
			list = []any{earlier}
		}
		value = append(list, value)
	}
	Set(headers, name, value)
}

// RecordHeaders is the inverse of HeaderMap. It sorts the headers by name.
func RecordHeaders(all map[string]any) (headers []core.Header) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		list, _ := all[name].([]any)
		if len(list) == 0 {
			list = []any{all[name]}
		}
		for _, value := range list {
			headers = append(headers, core.Header{Key: name, Value: ValueBytes(value)})
		}
	}
	return headers
}
