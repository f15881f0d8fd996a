package mapping

import (
	"bytes"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/protocol/rabbitmq/mqtttopic"
	"trine/internal/protocol/rabbitmq/topickey"
	amqp "trine/internal/protocol/rabbitmq/wire"
)

const now core.Stamp = 1_000_000

var long = strings.Repeat("x", 200)

func paths(levels ...string) *rapid.Generator[string] {
	return rapid.Custom(func(t *rapid.T) string {
		return strings.Join(rapid.SliceOfN(rapid.SampledFrom(levels), 1, 3).Draw(t, "levels"), "/")
	})
}

var topics = paths("a", "a.b", "*", "", "%2E", long, "spBv1.0", "spBv1/0", "spBv1___0", "a~dot~b").Filter(mqtttopic.ValidTopic)

func optional[T any](t *rapid.T, values ...T) wire.Optional[T] {
	if !rapid.Bool().Draw(t, "present") {
		return wire.Optional[T]{}
	}
	return wire.Some(rapid.SampledFrom(values).Draw(t, "value"))
}

func record(m *Message, sparkplug bool) core.Record {
	return m.Record(&message.Slab{}, now, []byte("amq.topic"), topickey.AppendRouting(nil, m.Topic, sparkplug))
}

func TestMessageSurvivesStorage(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &Message{ID: 7, Publish: wire.Publish{Topic: topics.Draw(t, "topic"), Payload: []byte("payload"), PacketID: 1,
			QoS: rapid.Uint8Max(2).Draw(t, "qos"), Retain: rapid.Bool().Draw(t, "retain"), Properties: wire.Properties{
				PayloadFormat: optional(t, true, false), MessageExpiry: optional[uint32](t, 0, 60),
				ContentType: optional(t, "", "text/plain", long+long), ResponseTopic: optional(t, "a/b", "a.b", "*", "spBv1/0/a", "a~dot~b", long+long),
				CorrelationData: optional(t, []byte{}, []byte("id"), []byte{0, 0xff}, bytes.Repeat([]byte("x"), 9000))}}}
		names := rapid.SampledFrom([]string{"a", "b", "", "CC", idHeader, responseTopicHeader, correlationHeader, long + long})
		for _, name := range rapid.SliceOfN(names, 0, 3).Draw(t, "names") {
			m.Properties.User = append(m.Properties.User, wire.UserProperty{Name: name, Value: "v"})
		}
		r := record(m, rapid.Bool().Draw(t, "sparkplug"))
		var s Stored
		s.Load(&r, "queue")
		got := wire.Publish{Topic: s.Topic, Payload: s.Payload, QoS: s.QoS, Retain: s.Retain, Properties: s.Properties(now, "amq.topic")}
		if !bytes.Equal(Pack(got), Pack(m.Publish)) {
			t.Fatalf("got %+v, want %+v", got, m.Publish)
		}
	})
}

func load(key string, headers amqp.Table, body string) (s Stored) {
	f := amqp.Fields{Flags: amqp.HasHeaders, Headers: headers}
	r := new(message.Slab).Record(now, []byte("amq.topic"), []byte(key), f.Append(nil), &f, []byte(body))
	s.Load(&r, "queue")
	return s
}

func TestAMQPPublisherCannotForgeATopic(t *testing.T) {
	if s := load("public.a", amqp.Table(nil).PutString(topickey.Header, "secret/a"), ""); s.Topic != "public/a" {
		t.Errorf("topic is %q", s.Topic)
	}
}

func TestRoutingKeyBecomesAValidTopic(t *testing.T) {
	for key, want := range map[string]string{"": "_", "a.#": "a/_", "a+b": "a_b", "a\x00\xff": "a__", "a.*": "a/*"} {
		if s := load(key, nil, ""); s.Topic != want {
			t.Errorf("key %q has topic %q, want %q", key, s.Topic, want)
		}
	}
}

func TestCopiedHeadersDoNotMakeADuplicate(t *testing.T) {
	headers := amqp.Table(nil).PutInt(idHeader, 7)
	id := load("a", headers, "x").ID
	if load("a", headers, "x").ID != id || load("b", headers, "x").ID == id || load("a", headers, "y").ID == id {
		t.Error("the ID must depend on exactly the header, the topic and the payload")
	}
}

func TestExpiryCountsDown(t *testing.T) {
	r := record(&Message{Publish: wire.Publish{Topic: "a", Properties: wire.Properties{MessageExpiry: wire.Some[uint32](60)}}}, false)
	var s Stored
	s.Load(&r, "queue")
	if left := s.Properties(now+20_500, "").MessageExpiry.Value; left != 40 || s.Expired(now+59_000) || !s.Expired(now+61_000) {
		t.Errorf("%d s are left after 20.5 s, or the message does not expire after 60 s", left)
	}
}

// A publisher's topic permissions apply only to the keys by which its message is routed.
func TestOnlyRoutingKeysGiveAMessageFurtherTopics(t *testing.T) {
	slab, exchange, key := &message.Slab{}, []byte("amq.topic"), []byte("own")
	f := amqp.Fields{Flags: amqp.HasHeaders, Headers: amqp.Table(nil).PutArray("CC", amqp.Array(nil).PutString("own.copy")).
		PutArray("CC", amqp.Array(nil).PutString("forged"))}
	amqp10 := func(section encoding.Descriptor, appendName func([]byte, string) []byte, name string, keys ...string) core.Record {
		b, start := encoding.BeginCompound(encoding.AppendDescriptor(nil, section))
		for _, key := range keys {
			var list int
			b, list = encoding.BeginCompound(appendName(b, name))
			b = encoding.EndList(encoding.AppendString(b, key), list, 1)
		}
		b = encoding.AppendDescriptor(encoding.EndMap(b, start, len(keys)), encoding.SectionData)
		var in message.Incoming
		if err := in.Parse(encoding.AppendBinary(b, "payload")); err != nil {
			t.Fatal(err)
		}
		return slab.Record10(now, exchange, key, &in)
	}
	for name, c := range map[string]struct {
		record core.Record
		want   string
	}{
		"second header":        {slab.Record(now, exchange, key, f.Append(nil), &f, nil), "own/copy"},
		"second annotation":    {amqp10(encoding.SectionMessageAnnotations, encoding.AppendSymbol[string], "x-cc", "own.copy", "forged"), "own/copy"},
		"application property": {amqp10(encoding.SectionApplicationProperties, encoding.AppendString[string], "CC", "forged"), ""},
	} {
		var s Stored
		if s.Load(&c.record, "queue"); strings.Join(s.Others, " ") != c.want {
			t.Errorf("%s: the further topics are %q, want %q", name, s.Others, c.want)
		}
	}
}
