package message

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	common "trine/internal/front/interop"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

func TestMessageSurvivesBeingARecord(t *testing.T) {
	in := Message{Flag: -3, SysFlag: wire.SysCompressed, BornMs: 1700000000000, ReconsumeTimes: 2,
		PreparedOffset: 9,
		BornHost:       wire.Host{IP: [16]byte{127, 0, 0, 9}, Port: 5}, Body: []byte("body"),
		Props: []byte("TAGS\x01t\x02KEYS\x01k1 k2\x02")}
	var b record.Builder
	b.Reset(0, 0, 1700000000005)
	r := in.RecordIn(&Arena{})
	b.Add(&r[0])
	got, err := record.One(b.Finish(), 0)
	if err != nil {
		t.Fatal(err)
	}
	if string(got.Key) != "k1 k2" || string(got.Value) != "body" || got.Stamp != 1700000000005 {
		t.Fatalf("the record is %+v", got)
	}
	var out Message
	out.Decode(nil, &got, nil)
	if out.Flag != -3 || out.SysFlag != in.SysFlag || out.BornMs != in.BornMs || out.ReconsumeTimes != 2 ||
		out.PreparedOffset != 9 || out.BornHost != in.BornHost || string(out.Body) != "body" ||
		string(out.Props) != string(in.Props) {
		t.Fatalf("read back %+v", out)
	}
}

func TestForeignRecordIsAMessageToo(t *testing.T) {
	r := core.Record{Stamp: 77, Key: []byte("order-1"), Value: []byte("v"), Headers: []core.Header{
		{Key: "traceparent", Value: []byte("00-ab")}, {Key: "twice", Value: []byte("a")},
		{Key: "twice", Value: []byte("b")}, {Key: "raw", Value: []byte{0xff, 1}},
		{Key: "bad\x01name", Value: []byte("x")}, {Key: interop.SentHeader, Value: []byte{9, 9}}}}
	var m Message
	m.Decode(nil, &r, nil)
	want := "KEYS\x01order-1\x02traceparent\x0100-ab\x02twice\x01b\x02raw\x01ff01\x02" +
		"x-trine-hex-626164016e616d65\x01x\x02"
	if string(m.Props) != want || string(m.Body) != "v" || m.BornMs != 77 {
		t.Fatalf("read %+v with %q", m, m.Props)
	}
	m.Decode(nil, &core.Record{}, nil) // it deletes the key that it would have
	if m.Body != nil || string(m.Props) != common.TombstoneHeader+"\x01true\x02" {
		t.Fatalf("an empty record is %+v", m)
	}
}

func FuzzContent(f *testing.F) {
	in := Message{Body: []byte("b"), Props: []byte("A\x01b\x02")}
	f.Add(in.RecordIn(&Arena{})[0].Headers[0].Value, []byte("key"), []byte("v"))
	f.Fuzz(func(t *testing.T, header, key, value []byte) {
		var m Message
		m.Decode(nil, &core.Record{Key: key, Value: value, Headers: []core.Header{{Key: interop.SentHeader,
			Value: header},
			{Key: string(key), Value: value}}}, nil)
		s := (&Encoder{}).Encode(&m, &topology.Queue{TopicBytes: []byte("t")}, 1, 2, wire.Host{})
		if _, _, err := wire.ParseMessage(wire.AppendMessage(nil, &s)); err != nil {
			t.Fatal(err)
		}
	})
}
