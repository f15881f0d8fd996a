package message

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/wire"
)

func TestStoredFormatsDoNotChange(t *testing.T) {
	r := publish10(t, encode10(t, headerSection(true, uint8(0), uint32(300), true, uint32(9)),
		section(encoding.SectionDeliveryAnnotations, symbolMap("x-hop", true)), annotations("x-a", nil),
		propertiesSection(encoding.MessageID, "m"), application("p", true), data("body"), footer()))
	want := "\x03\x01x\x01k\x07\x00\xac\x02\x00" + "\x0c\x00\x53\x72\xc1\x07\x02\xa3\x03x-a\x40" +
		"\x09\x00\x53\x73\xc0\x04\x01\xa1\x01m" + "\x0a\x00\x53\x74\xc1\x05\x02\xa1\x01p\x41" + "\x04\x00\x53\x75\xa0" +
		"\x00\x53\x78\xc1\x09\x02\xa3\x05x-sum\x41"
	expectEqual(t, "record", r, core.Record{Stamp: -1, Value: []byte("body"), HasPriority: true, Expires: 1300,
		Headers: []core.Header{{Key: "amqp", Value: []byte(want)}}})
	expectEqual(t, "without a filter value", new(Slab).OpaqueRecord(nil, nil).Headers[0].Value, []byte("\x04"))
	expectEqual(t, "with a filter value", new(Slab).OpaqueRecord(nil, []byte("f")).Headers[0].Value, []byte("\x04\x01f"))
}

func TestRecordDoesNotReferToThePayload(t *testing.T) {
	payload := encode10(t, application("a", "b"), data("body"))
	r, want := publish10(t, payload), bytes.Clone(payload)
	clear(payload)
	expectEqual(t, "bare message", bare(deliver10(t, &r, Delivery{})), want)
}

func TestOnlyTheAnnotationAddsRoutingKeys(t *testing.T) {
	var in Incoming
	payload := encode10(t, annotations("x-cc", []string{"a"}), application("BCC", []any{"b"}, "CC", "c", "n", true), data(""))
	if err := in.Parse(payload); err != nil {
		t.Fatal(err)
	}
	expectEqual(t, "keys", in.CC, [][]byte{[]byte("a")})
	r := publish10(t, payload)
	expectEqual(t, "headers", RoutingFields(&r).Headers, table("CC", []any{"a"}, "n", true))
	expectEqual(t, "keys of the dead letter", Bury(0, &core.Forward{Record: r}, nil, "q", nil).More, in.CC)
	for _, invalid := range []any{"a", []any{int64(1)}} {
		if err := in.Parse(encode10(t, annotations("x-cc", invalid), data(""))); !errors.Is(err, ErrInvalidCC) {
			t.Errorf("x-cc = %v: %v", invalid, err)
		}
	}
}

func TestOversizedMetadataIsRefused(t *testing.T) {
	for _, metadata := range []any{annotations("x-a", make([]byte, 128<<10)), application("a", make([]byte, 1<<20))} {
		payload := encode10(t, metadata, data(""))
		if err := new(Incoming).Parse(payload); err == nil || !strings.Contains(err.Error(), "too large") {
			t.Errorf("got %v, want an error about the size", err)
		}
		if m := Of(new(new(Slab).OpaqueRecord(payload, nil)), "q"); !bytes.Equal(m.Body, payload) {
			t.Error("the message of a stream publisher did not become the body")
		}
	}
}

func merge(t *testing.T, earlier []byte, keysAndValues ...any) ([]byte, error) {
	return MergeAnnotations(earlier, mapOf(encode10(t, symbolMap(keysAndValues...))))
}

func TestDeliveryAddsCountersAndModifiedAnnotations(t *testing.T) {
	modified, _ := merge(t, nil, "x-a", "first", "x-b", "first")
	modified, _ = merge(t, modified, "x-b", "second", "x-cc", []any{"ignored"})
	r := publish10(t, encode10(t, annotations("x-a", "old", "x-c", "old", "x-exchange", "forged",
		"x-acquired-count", "forged"), data("")))
	got := deliver10(t, &r, Delivery{Redelivered: true, DeliveryCount: 1, AcquiredCount: 2, Annotations: modified})
	expectEqual(t, "header", headerOf(got), encoding.Header{DeliveryCount: 1})
	expectEqual(t, "annotations", annotationsOf(got), map[string]any{"x-exchange": "x", "x-routing-key": "k",
		"x-a": "first", "x-b": "second", "x-c": "old", "x-acquired-count": int64(2), "x-delivery-count": int64(1)})

	props := WithModifiedAnnotations(withFlags(wire.Fields{Headers: table("x-a", "old", "c", "old")}).Append(nil), modified)
	expectEqual(t, "0-9-1 headers", fieldsOf(t, Message{Props: props}).Headers, table("x-a", "first", "x-b", "second", "c", "old"))
}

func TestInvalidModifiedAnnotationsAreRefused(t *testing.T) {
	half := strings.Repeat("a", core.AnnotationsMax/2)
	earlier, err := merge(t, nil, "x-a", half)
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]string{"x-b": "too large", "b": `must start with "x-"`} {
		if _, err := merge(t, earlier, key, half); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", key, err, want)
		}
	}
}

func deadLetter(now core.Stamp, fw core.Forward, queue string, key *string) (*Buried, core.Record) {
	b := Bury(now, &fw, new(Of(&fw.Record, queue)), queue, key)
	return b, b.Record(&fw.Record, "dlx")
}

func deathMap(queue, reason string, count uint64, first, last encoding.Timestamp, exchange string, keys ...any) encoding.Map {
	return symbolMap("queue", queue, "reason", symbol(reason), "count", count, "first-time", first, "last-time", last,
		"exchange", exchange, "routing-keys", encoding.Array{Type: encoding.TypeString, Values: keys})
}

func TestDeadLetterKeepsItsBareMessageAndRecordsItsDeaths(t *testing.T) {
	forged := encoding.Array{Type: encoding.TypeMap, Values: []any{deathMap("c", "expired", 9, 0, 0, "")}}
	payload := encode10(t, headerSection(true, uint8(0), uint32(5)),
		annotations("x-cc", []any{"cc"}, "x-opt-deaths", forged, "x-first-death-queue", "forged"),
		propertiesSection(encoding.Subject, "s"), value(uuid), footer())
	modified, _ := merge(t, nil, "x-opt-reason", symbol("why"))
	b, r := deadLetter(2000, core.Forward{Record: publish10(t, payload), Why: core.ForwardExpired}, "a", nil)
	expectEqual(t, "additional keys", b.More, [][]byte{[]byte("cc")})
	_, r = deadLetter(3000, core.Forward{Record: r, Why: core.ForwardDeliveryLimit, Count: 3, Annotations: modified}, "b", new("new"))
	b, r = deadLetter(4000, core.Forward{Record: r, Why: core.ForwardExpired}, "a", nil)
	if !b.Cycles("a") || !b.Cycles("b") || b.Cycles("c") || len(b.More) > 0 || r.Expires != 0 || !r.HasPriority {
		t.Errorf("%+v, %+v", b, r)
	}

	got := deliver10(t, &r, Delivery{})
	expectEqual(t, "bare message", bare(got), bare(split(t, payload)))
	expectEqual(t, "header", headerOf(got), encoding.Header{Durable: true, HasPriority: true, DeliveryCount: 3})
	expectEqual(t, "annotations", annotationsOf(got), map[string]any{
		"x-exchange": "dlx", "x-routing-key": "new", "x-opt-reason": symbol("why"),
		"x-first-death-exchange": "x", "x-first-death-queue": "a", "x-first-death-reason": "expired",
		"x-last-death-exchange": "dlx", "x-last-death-queue": "a", "x-last-death-reason": "expired",
		"x-opt-deaths": encoding.Array{Type: encoding.TypeMap, Values: []any{
			append(symbolMap("ttl", uint32(5)), deathMap("a", "expired", 2, 2000, 4000, "x", "k", "cc")...),
			deathMap("b", "delivery_limit", 1, 3000, 3000, "dlx", "k", "cc")}}})

	deaths := deathsOf(fieldsOf(t, Of(&r, "q")).Headers)
	expectEqual(t, "x-death", deaths[0].table, table("count", int64(2), "reason", "expired", "queue", "a",
		"time", seconds(2), "exchange", "x", "routing-keys", []any{"k", "cc"}, "original-expiration", "5"))
	if b, _ = deadLetter(5000, core.Forward{Record: r, Why: core.ForwardRejected}, "b", nil); b.Cycles("a") {
		t.Error("a rejected message is treated as a cycle")
	}
}

func TestAMQP10ReadsTheDeathsOfA091Message(t *testing.T) {
	modified, _ := merge(t, nil, "x-opt-try", int32(2))
	_, r := deadLetter(2000, core.Forward{Record: publish091(wire.Fields{Expiration: []byte("5")}, ""),
		Why: core.ForwardRejected, Annotations: modified}, "a", nil)
	got := deliver10(t, &r, Delivery{})
	all := annotationsOf(got)
	expectEqual(t, "header", headerOf(got), encoding.Header{})
	expectEqual(t, "annotations", []any{all["x-opt-deaths"], all["x-death"], all["x-opt-try"], all["x-first-death-queue"]},
		[]any{encoding.Array{Type: encoding.TypeMap, Values: []any{
			append(symbolMap("ttl", uint32(5)), deathMap("a", "rejected", 1, 2000, 2000, "x", "k")...)}}, nil, int32(2), "a"})
}

func TestDelayedMessageKeepsItsBareMessage(t *testing.T) {
	for _, delay := range []any{annotations("x-delay", int32(50)), application("x-delay", int32(50))} {
		payload := encode10(t, headerSection(false, uint8(3), uint32(5)), delay, value("v"))
		m, err := ReadRetained(new(publish10(t, payload)), "x")
		if err != nil {
			t.Fatal(err)
		}
		m.EndDelay()
		r := m.Record(new(Slab), 2000)
		got := deliver10(t, &r, Delivery{})
		expectEqual(t, "bare message", bare(got), bare(split(t, payload)))
		expectEqual(t, "record", []any{r.Priority, r.Expires, annotationsOf(got)["x-delay"]}, []any{uint8(3), core.Stamp(2005), int64(-50)})
		expectEqual(t, "0-9-1 headers", fieldsOf(t, Of(&r, "q")).Headers, table("x-delay", int64(-50)))
	}
}

func TestEnvelopesCannotBeForged(t *testing.T) {
	r := publish091(wire.Fields{ClusterID: []byte(envelopeMarker)}, "")
	if IsEnvelope(fieldsOf(t, Envelop(Of(&r, "q"), &r, nil))) {
		t.Error("a 0-9-1 message became an envelope")
	}
}

// randomValue returns a value that both protocols can represent.
func randomValue(rnd *rand.Rand, depth int) any {
	n := rnd.Uint64() >> rnd.IntN(64)
	simple := []any{nil, n%2 == 0, int8(n), uint8(n), int16(n), uint16(n), int32(n), uint32(n), int64(n), float32(n),
		float64(n), seconds(uint32(n)), strings.Repeat("é", int(n%200)), "\xff"}
	if depth == 0 || rnd.IntN(2) == 0 {
		return simple[rnd.IntN(len(simple))]
	}
	return []any{table("a", randomValue(rnd, depth-1)), randomValue(rnd, depth-1)}
}

func TestRandomMessagesSurviveARoundTrip(t *testing.T) {
	for seed := range uint64(300) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		optional := func(s string) []byte { return [][]byte{nil, []byte(s)}[rnd.IntN(2)] }
		f := wire.Fields{DeliveryMode: uint8(2 * rnd.IntN(2)), Priority: uint8(rnd.IntN(3)), Timestamp: uint64(rnd.IntN(3)),
			MessageID: optional("urn:uuid:" + uuidText), CorrelationID: optional(""), ReplyTo: optional("a/%b"),
			Expiration: optional("7"), Type: optional("t"), UserID: optional("u"), AppID: optional("a"), ContentType: optional("c")}
		for i := range rnd.IntN(4) {
			f.Headers = append(f.Headers, table("x-"+strconv.Itoa(i), randomValue(rnd, 3))...)
		}
		for i := range rnd.IntN(4) {
			f.Headers = append(f.Headers, table(strconv.Itoa(i), randomValue(rnd, 0))...)
		}
		body := strings.Repeat("\xa0", 250+rnd.IntN(10))
		var e Encoder
		e.Load(new(publish091(f, body)), "q")
		payload := e.Append(nil, &Delivery{})
		r := publish10(t, payload)
		m := Of(&r, "q")
		expectEqual(t, "properties", []byte(m.Props), []byte(withFlags(f).Append(nil)))
		expectEqual(t, "body", string(m.Body), body)
		expectEqual(t, "bare message", bare(deliver10(t, &r, Delivery{})), bare(split(t, payload)))
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

// checkReaders checks that every protocol gets a valid message for r.
func checkReaders(t *testing.T, r *core.Record) {
	if err := fieldsOf(t, Of(r, "q")).Headers.Check(); err != nil {
		t.Fatal(err)
	}
	deliver10(t, r, Delivery{HasOffset: true})
	convert.Of(r)
}

func FuzzPublish10(f *testing.F) {
	for _, c := range conversions {
		f.Add(encode10(f, append(slices.Clip(c.sections), data(""))...))
	}
	for _, seed := range []string{"\x00\x53\x75\xb0\x00\x00\x00\x01\xa0", "\x00\xa3\x10amqp:data:binary\xa0\x01a", "\x00\x53\x75\x40"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		checkReaders(t, new(new(Slab).OpaqueRecord(payload, nil)))
		var in Incoming
		if in.Parse(payload) != nil {
			return
		}
		r := new(Slab).Record10(0, nil, nil, &in)
		_, dead := deadLetter(1, core.Forward{Record: r, Why: core.ForwardExpired}, "q", nil)
		moved := publish10(t, Envelop(Message{}, &dead, nil).Body)
		for _, r := range []*core.Record{&r, &dead, &moved} {
			checkReaders(t, r)
			expectEqual(t, "bare message", bare(deliver10(t, r, Delivery{})), bare(&in.Sections))
		}
		if !split(t, WithoutUserID(payload)).Property(encoding.UserID).IsNull() {
			t.Error("user-id was not removed")
		}
	})
}

func FuzzConvert091(f *testing.F) {
	for _, c := range conversions {
		f.Add([]byte(withFlags(c.fields).Append(nil)), []byte(c.body))
	}
	f.Fuzz(func(t *testing.T, props, body []byte) {
		var fields wire.Fields
		if _, err := fields.Read(props); err != nil || fields.Headers.Check() != nil {
			return
		}
		for _, version := range []byte{Plain, Forwarded} {
			deliver10(t, &core.Record{Value: body, Headers: Headers(version, nil, nil, props)}, Delivery{})
		}
	})
}

// hotPaths returns the operations that run for every message.
func hotPaths(t testing.TB) map[string]func() {
	payload := encode10(t, headerSection(true), annotations("x-opt-jms-dest", int8(0)),
		propertiesSection(encoding.MessageID, "id-1", encoding.CreationTime, encoding.Timestamp(1)),
		application("region", "eu", "n", int32(1)), data(strings.Repeat("b", 100)))
	small := encode10(t, headerSection(true), data(strings.Repeat("b", 100)))
	var (
		in   Incoming
		slab Slab
		e    Encoder
		out  []byte
	)
	publish := func(payload []byte) func() {
		return func() {
			if in.Parse(payload) == nil {
				slab.Record10(1, nil, nil, &in)
			}
		}
	}
	deliver := func(r core.Record) func() {
		return func() {
			e.Load(&r, "q")
			out = e.Append(out[:0], &Delivery{HasOffset: true})
		}
	}
	return map[string]func(){
		"publish small":  publish(small),
		"publish":        publish(payload),
		"publish stream": func() { slab.OpaqueRecord(payload, nil) },
		"deliver small":  deliver(publish10(t, small)),
		"deliver":        deliver(publish10(t, payload)),
		"deliver stream": deliver(new(Slab).OpaqueRecord(payload, nil)),
		"deliver 0-9-1": deliver(publish091(wire.Fields{DeliveryMode: 2, MessageID: []byte("urn:uuid:" + uuidText),
			ReplyTo: []byte("a b"), Expiration: []byte("5"), Headers: table("region", "eu", "x-n", int32(1))}, "body")),
	}
}

func TestHotPathsDoNotAllocate(t *testing.T) {
	for name, run := range hotPaths(t) {
		if n := testing.AllocsPerRun(100, run); n > 0 { // rounded down, so a Slab's occasional refill does not count
			t.Errorf("%s: %v allocations", name, n)
		}
	}
}

func BenchmarkAMQP10(b *testing.B) {
	for name, run := range hotPaths(b) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				run()
			}
		})
	}
}
