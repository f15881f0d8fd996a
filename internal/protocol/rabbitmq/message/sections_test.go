package message

import (
	"bytes"
	"encoding/binary"
	"reflect"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/wire"
)

// This file contains the helpers with which tests write and compare messages.

type symbol = encoding.Symbol

// The headers of a batch that the broker has built, and of one from a Kafka producer.
var (
	gathered  = &record.Header{Producer: -2}
	fromKafka = &record.Header{Producer: -1}
)

func section(d encoding.Descriptor, value any) encoding.Described {
	return encoding.Described{Descriptor: uint64(d), Value: value}
}

func mapWith(keysAndValues ...any) (m encoding.Map) {
	for pair := range slices.Chunk(keysAndValues, 2) {
		m = append(m, encoding.Pair{Key: pair[0], Value: pair[1]})
	}
	return m
}

func symbolMap(keysAndValues ...any) encoding.Map {
	m := mapWith(keysAndValues...)
	for i := range m {
		m[i].Key = symbol(m[i].Key.(string))
	}
	return m
}

func headerSection(fields ...any) any { return section(encoding.SectionHeader, fields) }
func data(s string) any               { return section(encoding.SectionData, []byte(s)) }
func value(v any) any                 { return section(encoding.SectionValue, v) }
func footer() any                     { return section(encoding.SectionFooter, symbolMap("x-sum", true)) }

func annotations(keysAndValues ...any) any {
	return section(encoding.SectionMessageAnnotations, symbolMap(keysAndValues...))
}

func application(keysAndValues ...any) any {
	return section(encoding.SectionApplicationProperties, mapWith(keysAndValues...))
}

func propertiesSection(propertiesAndValues ...any) any {
	var fields []any
	for pair := range slices.Chunk(propertiesAndValues, 2) {
		i := int(pair[0].(encoding.Property))
		fields = append(fields, make([]any, max(0, i+1-len(fields)))...)
		fields[i] = pair[1]
	}
	return section(encoding.SectionProperties, fields)
}

func encode10(t testing.TB, values ...any) (b []byte) {
	t.Helper()
	for _, v := range values {
		var err error
		if b, err = encoding.AppendAny(b, v); err != nil {
			t.Fatal(err)
		}
	}
	return b
}

// publish10 returns the record of a message that is published to the exchange "x" with the key "k" at time 1000.
func publish10(t testing.TB, payload []byte) core.Record {
	t.Helper()
	var in Incoming
	if err := in.Parse(payload); err != nil {
		t.Fatal(err)
	}
	return new(Slab).Record10(1000, []byte("x"), []byte("k"), &in)
}

func publish091(f wire.Fields, body string) core.Record {
	return new(Slab).Record(1000, []byte("x"), []byte("k"), withFlags(f).Append(nil), withFlags(f), []byte(body))
}

// withFlags sets the flags of all properties that are not zero.
func withFlags(f wire.Fields) *wire.Fields {
	for flag, set := range map[uint16]bool{
		wire.HasContentType: f.ContentType != nil, wire.HasContentEncoding: f.ContentEncoding != nil,
		wire.HasHeaders: f.Headers != nil, wire.HasDeliveryMode: f.DeliveryMode != 0, wire.HasPriority: f.Priority != 0,
		wire.HasCorrelationID: f.CorrelationID != nil, wire.HasReplyTo: f.ReplyTo != nil,
		wire.HasExpiration: f.Expiration != nil, wire.HasMessageID: f.MessageID != nil,
		wire.HasTimestamp: f.Timestamp != 0, wire.HasType: f.Type != nil, wire.HasUserID: f.UserID != nil,
		wire.HasAppID: f.AppID != nil, wire.HasClusterID: f.ClusterID != nil,
	} {
		if set {
			f.Flags |= flag
		}
	}
	return &f
}

func table(namesAndValues ...any) (t wire.Table) {
	for pair := range slices.Chunk(namesAndValues, 2) {
		t = t.Put(pair[0].(string), tableValue(pair[1]))
	}
	return t
}

func tableValue(v any) wire.Value {
	switch v := v.(type) {
	case string:
		return wire.Value{Type: wire.TypeString, Raw: []byte(v)}
	case []byte:
		return wire.Value{Type: wire.TypeBytes, Raw: v}
	case wire.Table:
		return wire.Value{Type: wire.TypeTable, Raw: v}
	case []any:
		var a wire.Array
		for _, item := range v {
			a = a.Put(tableValue(item))
		}
		return wire.Value{Type: wire.TypeArray, Raw: a}
	case nil:
		return wire.Value{Type: wire.TypeVoid}
	case wire.Value:
		return v
	}
	raw, _ := binary.Append(nil, binary.BigEndian, v)
	types := map[string]byte{"bool": 't', "int8": 'b', "uint8": 'B', "int16": 's', "uint16": 'u', "int32": 'I',
		"uint32": 'i', "int64": 'l', "float32": 'f', "float64": 'd', "seconds": 'T'}
	return wire.Value{Type: types[reflect.TypeOf(v).Name()], Raw: raw}
}

// seconds is a 0-9-1 timestamp.
type seconds uint64

// deliver10 encodes a record of the queue "q", and checks that the result is a valid message.
func deliver10(t testing.TB, r *core.Record, d Delivery) *encoding.Sections {
	t.Helper()
	var e Encoder
	e.Load(r, "q")
	return split(t, e.Append(nil, &d))
}

func split(t testing.TB, b []byte) *encoding.Sections {
	t.Helper()
	s := new(encoding.Sections)
	if err := s.Split(b); err != nil || s.Validate() != nil {
		t.Fatalf("invalid message %x: %v, %v", b, err, s.Validate())
	}
	return s
}

func bare(s *encoding.Sections) []byte {
	return slices.Concat(s.Properties, s.ApplicationProperties, s.Body, s.Footer)
}

func headerOf(s *encoding.Sections) encoding.Header {
	h, _ := encoding.ParseHeader(s.Header)
	return h
}

func annotationsOf(s *encoding.Sections) map[string]any {
	all := map[string]any{}
	for key, v := range s.MessageAnnotations.Value().Pairs {
		name, _ := key.Text()
		if _, duplicate := all[string(name)]; duplicate {
			all["duplicate"] = string(name)
		}
		all[string(name)], _ = v.Decode()
	}
	return all
}

func fieldsOf(t testing.TB, m Message) *wire.Fields {
	t.Helper()
	f := new(wire.Fields)
	if n, err := f.Read(m.Props); err != nil || n != len(m.Props) {
		t.Fatalf("invalid properties %x: %v", m.Props, err)
	}
	return f
}

func expectEqual(t testing.TB, what string, got, want any) {
	t.Helper()
	if g, ok := got.([]byte); ok {
		if !bytes.Equal(g, want.([]byte)) {
			t.Errorf("%s:\n got %q\nwant %q", what, got, want)
		}
	} else if !reflect.DeepEqual(got, want) {
		t.Errorf("%s:\n got %+v\nwant %+v", what, got, want)
	}
}
