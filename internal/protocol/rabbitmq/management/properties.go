package management

import (
	"errors"
	"fmt"

	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/wire"
)

// fieldsOf reads a message's properties from JSON.
func fieldsOf(o object) (wire.Properties, error) {
	var f wire.Fields
	for _, p := range wire.TextProperties {
		v, ok := o[p.Name]
		if !ok {
			continue
		}
		s := fmt.Sprint(v)
		if len(s) > wire.ShortMax {
			return nil, apijson.Bad(p.Name + " is too long")
		}
		f.Flags |= p.Flag
		*p.Field(&f) = []byte(s)
	}
	if h, ok := o["headers"]; ok {
		t, err := apijson.Table(h)
		if err != nil {
			return nil, err
		}
		f.Flags, f.Headers = f.Flags|wire.HasHeaders, t
	}
	if n, ok := apijson.Number(o, "delivery_mode"); ok {
		f.Flags, f.DeliveryMode = f.Flags|wire.HasDeliveryMode, uint8(n)
	}
	if n, ok := apijson.Number(o, "priority"); ok {
		f.Flags, f.Priority = f.Flags|wire.HasPriority, uint8(n)
	}
	if n, ok := apijson.Number(o, "timestamp"); ok {
		f.Flags, f.Timestamp = f.Flags|wire.HasTimestamp, uint64(n)
	}
	return f.Append(nil), nil
}

// propertiesOf returns a message's properties for JSON.
func propertiesOf(p wire.Properties) any {
	var f wire.Fields
	if _, err := f.Read(p); err != nil || f.Flags == 0 {
		return []any{} // RabbitMQ's empty list of pairs
	}
	o := object{}
	for _, p := range wire.TextProperties {
		if f.Flags&p.Flag != 0 {
			o[p.Name] = string(*p.Field(&f))
		}
	}
	if f.Flags&wire.HasHeaders != 0 {
		o["headers"] = f.Headers.Any()
	}
	if f.Flags&wire.HasDeliveryMode != 0 {
		o["delivery_mode"] = f.DeliveryMode
	}
	if f.Flags&wire.HasPriority != 0 {
		o["priority"] = f.Priority
	}
	if f.Flags&wire.HasTimestamp != 0 {
		o["timestamp"] = f.Timestamp
	}
	return o
}

// fromChannel is the same where a message was published or asked for: RabbitMQ gives
// the reply whole.
func fromChannel(err error) error {
	var e *wire.Error
	if errors.As(err, &e) && e.Code != wire.NotFound && e.Code != wire.AccessRefused {
		return apijson.Bad(fmt.Sprintf("%d %s", e.Code, e.Error()))
	}
	return apijson.FromBroker(err)
}
