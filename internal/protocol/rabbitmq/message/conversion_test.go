package message

import (
	"math"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/wire"
)

type direction int

const (
	both direction = iota
	onlyTo091
	onlyTo10
)

var (
	uuid     = encoding.UUID{0x00, 0x11, 0x22, 0x33, 0x44, 0x55, 0x66, 0x77, 0x88, 0x99, 0xaa, 0xbb, 0xcc, 0xdd, 0xee, 0xff}
	uuidText = "00112233-4455-6677-8899-aabbccddeeff"
	longText = strings.Repeat("a", 300)
)

var conversions = []struct {
	name      string
	direction direction
	fields    wire.Fields
	body      string
	sections  []any // an empty data section is added if body is empty
}{
	{name: "empty"},
	{name: "body", body: longText, sections: []any{data(longText)}},
	{name: "header", fields: wire.Fields{DeliveryMode: 2, Priority: 9, Expiration: []byte("600")},
		sections: []any{headerSection(true, uint8(9), uint32(600))}},
	{name: "priority and ttl of 0", fields: wire.Fields{Flags: wire.HasPriority, Expiration: []byte("0")},
		sections: []any{headerSection(false, uint8(0), uint32(0))}},
	{name: "transient", direction: onlyTo10, fields: wire.Fields{DeliveryMode: 1}},
	{name: "expiration beyond 32 bits", direction: onlyTo10, fields: wire.Fields{Expiration: []byte("5000000000")},
		sections: []any{headerSection(false, nil, uint32(math.MaxUint32))}},
	{name: "text IDs", fields: wire.Fields{MessageID: []byte("m"), CorrelationID: []byte("urn:uuid:1")},
		sections: []any{propertiesSection(encoding.MessageID, "m", encoding.CorrelationID, "urn:uuid:1")}},
	{name: "uuid ID", fields: wire.Fields{MessageID: []byte("urn:uuid:" + uuidText)},
		sections: []any{propertiesSection(encoding.MessageID, uuid)}},
	{name: "invalid uuid ID", fields: wire.Fields{MessageID: []byte("urn:uuid:" + uuidText[:35] + "z")},
		sections: []any{propertiesSection(encoding.MessageID, "urn:uuid:"+uuidText[:35]+"z")}},
	{name: "ulong ID", direction: onlyTo091, fields: wire.Fields{CorrelationID: []byte("18446744073709551615")},
		sections: []any{propertiesSection(encoding.CorrelationID, uint64(math.MaxUint64))}},
	{name: "binary and long IDs", direction: onlyTo091,
		fields:   wire.Fields{Headers: table("x-message-id", []byte("m"), "x-correlation-id", longText)},
		sections: []any{propertiesSection(encoding.MessageID, []byte("m"), encoding.CorrelationID, longText)}},
	{name: "invalid UTF-8", direction: onlyTo10,
		fields:   wire.Fields{MessageID: []byte("\xff"), AppID: []byte("\xff"), Headers: table("\xff", "v")},
		sections: []any{propertiesSection(encoding.MessageID, []byte("\xff"))}},
	{name: "reply-to queue", fields: wire.Fields{ReplyTo: []byte("a b/c+ü")},
		sections: []any{propertiesSection(encoding.ReplyTo, "/queues/a%20b%2Fc%2B%C3%BC")}},
	{name: "reply-to exchange", direction: onlyTo091, fields: wire.Fields{ReplyTo: []byte("/exchanges/x/a%20b")},
		sections: []any{propertiesSection(encoding.ReplyTo, "/exchanges/x/a%20b")}},
	{name: "dead-lettered MQTT request", direction: onlyTo10, fields: wire.Fields{CorrelationID: []byte("c"),
		Headers: table("x-reply-to-topic", "a.b c", "x-first-death-exchange", "x/y")},
		sections: []any{annotations("x-reply-to-topic", "a.b c", "x-first-death-exchange", "x/y"),
			propertiesSection(encoding.ReplyTo, "/exchanges/x%2Fy/a.b%20c", encoding.CorrelationID, []byte("c"))}},
	{name: "reply-to hides a response topic", direction: onlyTo10,
		fields:   wire.Fields{ReplyTo: []byte("q"), Headers: table("x-reply-to-topic", "a")},
		sections: []any{annotations("x-reply-to-topic", "a"), propertiesSection(encoding.ReplyTo, "/queues/q")}},
	{name: "properties that do not fit", direction: onlyTo091, sections: []any{propertiesSection(
		encoding.ReplyTo, "/queues/%zz", encoding.ContentType, symbol(longText), encoding.GroupID, int64(1))}},
	{name: "user and content", fields: wire.Fields{UserID: []byte("u"), ContentType: []byte("t"), ContentEncoding: []byte("e")},
		sections: []any{propertiesSection(encoding.UserID, []byte("u"), encoding.ContentType, symbol("t"),
			encoding.ContentEncoding, symbol("e"))}},
	{name: "timestamp, app-id and type", fields: wire.Fields{Timestamp: 5, AppID: []byte("a"), Type: []byte("t")},
		sections: []any{annotations("x-basic-type", "t"),
			propertiesSection(encoding.CreationTime, encoding.Timestamp(5000), encoding.GroupID, "a")}},
	{name: "annotations", fields: wire.Fields{Headers: table("x-t", table("k", []any{int64(1), "a"}), "CC", []any{"c"})},
		sections: []any{annotations("x-t", symbolMap("k", []any{int64(1), "a"}), "x-cc", []any{"c"})}},
	{name: "arrays and reserved annotations", direction: onlyTo091, fields: wire.Fields{Headers: table("x-a", []any{"s"})},
		sections: []any{annotations("x-a", []symbol{"s"}, "other", true, "x-exchange", "e", "x-death", true)}},
	{name: "an annotation hides an application property", direction: onlyTo091,
		fields: wire.Fields{Headers: table("x-a", true)}, sections: []any{annotations("x-a", true), application("x-a", false)}},
	{name: "values", fields: wire.Fields{Headers: table("a", int8(-1), "b", uint8(1), "c", int16(-2), "d", uint16(2),
		"e", int32(-3), "f", uint32(3), "g", int64(-4), "h", float32(1.5), "i", 2.5, "j", true, "k", nil,
		"l", seconds(5), "m", longText, "n", "\xff", "o", "a\x00")},
		sections: []any{application("a", int8(-1), "b", uint8(1), "c", int16(-2), "d", uint16(2),
			"e", int32(-3), "f", uint32(3), "g", int64(-4), "h", float32(1.5), "i", 2.5, "j", true, "k", nil,
			"l", encoding.Timestamp(5000), "m", longText, "n", []byte("\xff"), "o", []byte("a\x00"))}},
	{name: "values that 0-9-1 lacks", direction: onlyTo091,
		fields: wire.Fields{Headers: table("a", "s", "b", int64(4), "c", "18446744073709551615", "d", uuidText, "e", "€")},
		sections: []any{application("a", symbol("s"), "b", uint64(4), "c", uint64(math.MaxUint64), "d", uuid,
			"e", encoding.Char('€'), "f", encoding.Decimal32{}, "g", math.NaN(), "h", float32(math.Inf(1)), longText, true)}},
	{name: "values that 1.0 lacks", direction: onlyTo10, fields: wire.Fields{Headers: table("a", table("k", true),
		"b", []any{true}, "c", wire.Value{Type: wire.TypeDecimal, Raw: make([]byte, 5)}, "d", seconds(math.MaxInt64),
		"e", []byte("b"))}, sections: []any{application("e", []byte("b"))}},
	{name: "several data sections", direction: onlyTo091, body: "ab", sections: []any{data("a"), data("b"), footer()}},
	{name: "amqp-value", fields: wire.Fields{Type: []byte("amqp-1.0")}, body: "\x00\x53\x77\xa1\x01a",
		sections: []any{annotations("x-basic-type", "amqp-1.0"), value("a")}},
	{name: "amqp-sequence and footer", direction: onlyTo091, fields: wire.Fields{Type: []byte("amqp-1.0")},
		body:     "\x00\x53\x76\x45\x00\x53\x78\xc1\x09\x02\xa3\x05x-sum\x41",
		sections: []any{section(encoding.SectionSequence, []any{}), footer()}},
	{name: "type amqp-1.0 with another body", direction: onlyTo10, fields: wire.Fields{Type: []byte("amqp-1.0")}, body: "text",
		sections: []any{annotations("x-basic-type", "amqp-1.0"), data("text")}},
	{name: "type amqp-1.0 cannot supply properties", direction: onlyTo10, fields: wire.Fields{Type: []byte("amqp-1.0")},
		body:     "\x00\x53\x73\x45\x00\x53\x77\x40",
		sections: []any{annotations("x-basic-type", "amqp-1.0"), data("\x00\x53\x73\x45\x00\x53\x77\x40")}},
	{name: "fields that 0-9-1 lacks", direction: onlyTo091, body: "a", sections: []any{propertiesSection(encoding.To, "t",
		encoding.Subject, "s", encoding.AbsoluteExpiryTime, encoding.Timestamp(1), encoding.GroupSequence, uint32(1),
		encoding.ReplyToGroupID, "g"), data("a"), footer()}},
}

func TestMessagesAreConvertedBetween091And10(t *testing.T) {
	for _, c := range conversions {
		t.Run(c.name, func(t *testing.T) {
			payload := encode10(t, c.sections...)
			if c.body == "" {
				payload = append(payload, encode10(t, data(""))...)
			}
			if c.direction != onlyTo10 {
				for key, r := range map[string]core.Record{"k": publish10(t, payload), "q": new(Slab).OpaqueRecord(payload, nil)} {
					m := Of(&r, "q")
					expectEqual(t, "properties", []byte(m.Props), []byte(withFlags(c.fields).Append(nil)))
					expectEqual(t, "key and body", []string{string(m.Key), string(m.Body)}, []string{key, c.body})
				}
			}
			if c.direction != onlyTo091 {
				got, want := deliver10(t, new(publish091(c.fields, c.body)), Delivery{}), split(t, payload)
				wantHeader, wantAnnotations := headerOf(want), annotationsOf(want)
				wantHeader.FirstAcquirer, wantAnnotations["x-exchange"], wantAnnotations["x-routing-key"] = true, "x", "k"
				expectEqual(t, "header", headerOf(got), wantHeader)
				expectEqual(t, "annotations", annotationsOf(got), wantAnnotations)
				expectEqual(t, "bare message", bare(got), bare(want))
			}
		})
	}
}

func TestHeadersThatExceedAFrameTravelInTheBody(t *testing.T) {
	payload := encode10(t, propertiesSection(encoding.MessageID, "m"), application("a", strings.Repeat("a", 128<<10)), data("b"))
	m := Of(new(publish10(t, payload)), "q")
	want := withFlags(wire.Fields{MessageID: []byte("m"), Type: []byte("amqp-1.0")})
	expectEqual(t, "properties", []byte(m.Props), []byte(want.Append(nil)))
	expectEqual(t, "body", m.Body, payload)
}

func TestKafkaAndRocketMQReadAMQP10Messages(t *testing.T) {
	r := publish10(t, encode10(t, annotations("x-a", symbol("b")), propertiesSection(encoding.MessageID, uint64(7),
		encoding.Subject, "s", encoding.CreationTime, encoding.Timestamp(5123), encoding.GroupSequence, uint32(2)),
		application("n", int32(1), "u", uuid), value("text")))
	p := convert.Of(&r)
	headers := map[string]string{}
	for _, h := range p.Headers {
		headers[h.Key] = string(h.Value)
	}
	expectEqual(t, "record", []any{string(p.Key), string(p.Value), p.Stamp}, []any{"k", "text", core.Stamp(5123)})
	expectEqual(t, "headers", headers, map[string]string{"amqp.exchange": "x", "amqp.routing_key": "k", "message_id": "7",
		"amqp.subject": "s", "amqp.group_sequence": "2", "x-a": "b", "n": "1", "u": uuidText})

	payload := encode10(t, value(true))
	p = convert.Of(new(new(Slab).OpaqueRecord(payload, nil)))
	expectEqual(t, "encoded body", p, core.Record{Stamp: -1, Value: payload,
		Headers: []core.Header{{Key: "type", Value: []byte("amqp-1.0")}}})
}

func TestTombstoneOfACompactedTopicIsAnEmptyMessage(t *testing.T) {
	for _, body := range []any{data(longText), value("a")} {
		r := convert.Keyed(publish10(t, encode10(t, application("x-trine-key", "id", "x-trine-tombstone", true), body)))
		if string(r.Key) != "id" || r.Value != nil || convert.Of(&r).Value != nil || len(deliver10(t, &r, Delivery{}).Data) != 0 {
			t.Errorf("%+v", r)
		}
	}
}

func TestAMQP10ReadsKafkaRecords(t *testing.T) {
	forged := publish10(t, encode10(t, data("")))
	r := core.Record{Stamp: 5123, Key: []byte("id"), Value: []byte("v"), Headers: []core.Header{
		{Key: "content-type", Value: []byte("t")}, {Key: "a", Value: []byte("1")}, {Key: "a", Value: []byte("2")},
		{Key: "b"}, forged.Headers[0]}}
	var e Encoder
	e.LoadFromBatch(fromKafka, &r, "s")
	got := split(t, e.Append(nil, &Delivery{HasOffset: true, Offset: 3}))
	expectEqual(t, "header", headerOf(got), encoding.Header{Durable: true, FirstAcquirer: true})
	expectEqual(t, "annotations", annotationsOf(got),
		map[string]any{"x-exchange": "", "x-routing-key": "s", "x-trine-key": "id", "x-stream-offset": int64(3)})
	expectEqual(t, "bare message", bare(got), encode10(t,
		propertiesSection(encoding.ContentType, symbol("t"), encoding.CreationTime, encoding.Timestamp(5123)),
		application("a", "2", "b", nil, "amqp", forged.Headers[0].Value), data("v")))
}

func TestBytesThatAreNotAMQPBecomeTheBody(t *testing.T) {
	for _, payload := range []string{"", "hello", "\x00\x53\x75\xa0\x05a", "\x00\x53\x74\xc1\x02\x01\x40\x00\x53\x77\x40"} {
		r := new(Slab).OpaqueRecord([]byte(payload), nil)
		m, p := Of(&r, "q"), convert.Of(&r)
		expectEqual(t, "bodies", []string{string(m.Body), string(p.Value), string(deliver10(t, &r, Delivery{}).Data)},
			[]string{payload, payload, payload})
		if fieldsOf(t, m).Flags != 0 || len(p.Headers) != 0 || p.Value == nil || !IsOpaque(gathered, &r) || IsOpaque(fromKafka, &r) {
			t.Errorf("%q: %+v, %+v", payload, m, p)
		}
	}
}

func TestFilterValueIsFoundInEveryFormat(t *testing.T) {
	const name = "x-stream-filter-value"
	for format, records := range map[string][2]core.Record{
		"stream": {new(Slab).OpaqueRecord(nil, []byte("a")), new(Slab).OpaqueRecord(nil, nil)},
		"1.0":    {publish10(t, encode10(t, annotations(name, "a"), data(""))), publish10(t, encode10(t, data("")))},
		"0-9-1":  {publish091(wire.Fields{Headers: table(name, "a")}, ""), publish091(wire.Fields{}, "")},
		"Kafka":  {{Headers: []core.Header{{Key: name, Value: []byte("a")}}}, {}},
	} {
		h := gathered
		if format == "Kafka" {
			h = fromKafka
		}
		a, other := NewFilter([]string{"a"}, false), NewFilter([]string{"b", ""}, true)
		expectEqual(t, format, []bool{a.Matches(h, &records[0]), a.Matches(h, &records[1]),
			other.Matches(h, &records[0]), other.Matches(h, &records[1])}, []bool{true, false, false, true})
	}
}
