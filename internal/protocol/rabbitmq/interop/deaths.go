package interop

import (
	"strconv"

	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/wire"
)

// Death is one element of a message's dead-letter history: the annotation x-opt-deaths in AMQP 1.0, and the header
// x-death in AMQP 0-9-1.
type Death struct {
	Queue, Reason, Exchange string
	RoutingKeys             []string
	Count                   int64
	FirstTime, LastTime     int64 // milliseconds since 1970
	HasTTL                  bool
	TTL                     uint32
}

// ReadDeaths decodes the annotation x-opt-deaths. It ignores elements that are not maps with a queue.
func ReadDeaths(annotation encoding.Value) (deaths []Death) {
	for item := range annotation.Items {
		if _, ok := item.Get("queue"); !ok {
			continue
		}
		var d Death
		for key, v := range item.Pairs {
			name, _ := key.Text()
			d.set(string(name), v)
		}
		deaths = append(deaths, d)
	}
	return deaths
}

func (d *Death) set(name string, v encoding.Value) {
	text, _ := v.Text()
	switch name {
	case "queue":
		d.Queue = string(text)
	case "reason":
		d.Reason = string(text)
	case "exchange":
		d.Exchange = string(text)
	case "count":
		d.Count, _ = v.Int()
	case "first-time":
		d.FirstTime, _ = v.Timestamp()
	case "last-time":
		d.LastTime, _ = v.Timestamp()
	case "ttl":
		ms, ok := v.Uint()
		d.TTL, d.HasTTL = uint32(ms), ok
	case "routing-keys":
		for item := range v.Items {
			key, _ := item.Text()
			d.RoutingKeys = append(d.RoutingKeys, string(key))
		}
	}
}

// appendDeaths converts the annotation x-opt-deaths to the header x-death.
func appendDeaths(t wire.Table, annotation encoding.Value) wire.Table {
	var all wire.Array
	for _, d := range ReadDeaths(annotation) {
		var keys wire.Array
		for _, key := range d.RoutingKeys {
			keys = keys.PutString(key)
		}
		element := wire.Table(nil).PutInt("count", d.Count).PutString("reason", d.Reason).PutString("queue", d.Queue).
			PutTime("time", min(max(d.FirstTime, 0), maxTimestamp)/1000).PutString("exchange", d.Exchange).
			PutArray("routing-keys", keys)
		if d.HasTTL {
			element = element.PutString("original-expiration", strconv.FormatUint(uint64(d.TTL), 10))
		}
		all = all.PutTable(element)
	}
	if all == nil {
		return t
	}
	return t.PutArray("x-death", all)
}
