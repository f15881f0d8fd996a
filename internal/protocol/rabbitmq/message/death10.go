package message

import (
	"encoding/binary"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/interop"
	"trine/internal/protocol/rabbitmq/wire"
)

// bury10 implements [Bury] for an AMQP 1.0 message. It changes only the header and the message annotations.
func bury10(now core.Stamp, fw *core.Forward, m *interop.Message10, queue string, key *string) *Buried {
	b := &Buried{message10: m}
	var deaths []interop.Death
	if m.DeadLettered {
		history, _ := m.Annotations.Value().Get(interop.AnnotationDeaths)
		deaths = interop.ReadDeaths(history)
	}
	reason := deathReasons[fw.Why]
	deaths = addDeath(deaths, int64(now), m, queue, reason)
	for _, d := range deaths {
		b.deaths = append(b.deaths, death{queue: d.Queue, reason: d.Reason})
	}

	prefixes := []string{"x-first-death-", "x-last-death-"}
	if m.DeadLettered {
		prefixes = prefixes[1:]
	}
	added, start := encoding.BeginCompound(nil)
	for _, prefix := range prefixes {
		added = appendText(encoding.AppendSymbol(added, prefix+"exchange"), m.Exchange)
		added = appendText(encoding.AppendSymbol(added, prefix+"queue"), []byte(queue))
		added = encoding.AppendString(encoding.AppendSymbol(added, prefix+"reason"), reason)
	}
	added = appendDeaths(encoding.AppendSymbol(added, interop.AnnotationDeaths), deaths)
	added = encoding.EndMap(added, start, 3*len(prefixes)+1)

	var remove []string
	if key != nil {
		m.Key, remove = []byte(*key), []string{interop.AnnotationCC}
	}
	if len(fw.Annotations) > 0 {
		m.Annotations = withAnnotations(m.Annotations, mapOf(fw.Annotations))
	}
	m.Annotations = withAnnotations(m.Annotations, mapOf(added), remove...)
	m.DeadLettered, m.Header.HasTTL, m.Header.TTL = true, false, 0
	if count := failedDeliveries(fw); count > 0 {
		m.Header.DeliveryCount = count
	}
	m.RoutingFields(&b.Fields)
	b.Key = m.Key
	b.More, _ = Copies(b.Fields.Headers)
	return b
}

// failedDeliveries returns the delivery-count that a dead letter takes from its queue. A classic queue does not
// record whether the delivery that rejected the message failed, so that is assumed if no earlier one did.
func failedDeliveries(fw *core.Forward) uint32 {
	exact := fw.Stream != nil && fw.Stream.Queue != nil && fw.Stream.Queue.TrackReturns
	if !exact && fw.Count == 0 && fw.Why == core.ForwardRejected {
		return 1
	}
	return uint32(max(fw.Count, 0))
}

// addDeath moves the element for this queue and reason to the front, creating it if necessary, and counts the death.
func addDeath(deaths []interop.Death, now int64, m *interop.Message10, queue, reason string) []interop.Death {
	var d interop.Death
	if i := slices.IndexFunc(deaths, func(d interop.Death) bool { return d.Queue == queue && d.Reason == reason }); i >= 0 {
		d = deaths[i]
		deaths = slices.Delete(deaths, i, i+1)
	} else {
		d = interop.Death{Queue: queue, Reason: reason, Exchange: string(m.Exchange), FirstTime: now,
			RoutingKeys: []string{string(m.Key)}, HasTTL: m.Header.HasTTL, TTL: m.Header.TTL}
		cc, _ := m.Annotations.Value().Get(interop.AnnotationCC)
		for item := range cc.Items {
			key, _ := item.Text()
			d.RoutingKeys = append(d.RoutingKeys, string(key))
		}
	}
	d.Count++
	d.LastTime = now
	return slices.Insert(deaths, 0, d)
}

// appendDeaths appends the value of the annotation x-opt-deaths. RabbitMQ depends on the order of the keys when it
// receives such a message.
func appendDeaths(b []byte, deaths []interop.Death) []byte {
	valid := func(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }
	array := encoding.Array{Type: encoding.TypeMap}
	for _, d := range deaths {
		var m encoding.Map
		put := func(key encoding.Symbol, value any) { m = append(m, encoding.Pair{Key: key, Value: value}) }
		if d.HasTTL {
			put("ttl", d.TTL)
		}
		keys := make([]string, len(d.RoutingKeys))
		for i, key := range d.RoutingKeys {
			keys[i] = valid(key)
		}
		put("queue", valid(d.Queue))
		put("reason", encoding.Symbol(valid(d.Reason)))
		put("count", uint64(d.Count))
		put("first-time", encoding.Timestamp(d.FirstTime))
		put("last-time", encoding.Timestamp(d.LastTime))
		put("exchange", valid(d.Exchange))
		put("routing-keys", keys)
		array.Values = append(array.Values, m)
	}
	b, _ = encoding.AppendAny(b, array) // all types are supported
	return b
}

// convertDeaths decodes the header x-death. It records only the first time, so that is also used as the last time.
func convertDeaths(headers wire.Table) (deaths []interop.Death) {
	for _, element := range deathsOf(headers) {
		t := element.table
		d := interop.Death{Queue: element.queue, Reason: element.reason, Exchange: t.Text("exchange"), Count: t.Int("count", 0)}
		if v, _ := t.Get("time"); v.Type == wire.TypeTimestamp {
			d.FirstTime = int64(min(binary.BigEndian.Uint64(v.Raw), maxSeconds)) * 1000
			d.LastTime = d.FirstTime
		}
		d.TTL, d.HasTTL = parseTTL([]byte(t.Text("original-expiration")))
		if v, _ := t.Get("routing-keys"); v.Type == wire.TypeArray {
			for key, rest, ok := wire.Array(v.Raw).Next(); ok; key, rest, ok = rest.Next() {
				d.RoutingKeys = append(d.RoutingKeys, key.String())
			}
		}
		deaths = append(deaths, d)
	}
	return deaths
}
