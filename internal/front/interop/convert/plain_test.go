package convert

import (
	"bytes"
	"compress/zlib"
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop"
	letters "trine/internal/protocol/rabbitmq/interop"
	amqp "trine/internal/protocol/rabbitmq/wire"
	sents "trine/internal/protocol/rocketmq/interop"
	rocket "trine/internal/protocol/rocketmq/wire"
)

func TestKeysGoWhereKafkasProducersPutThem(t *testing.T) {
	for key, want := range map[string]int32{ // as Kafka's own tests have them
		"21": -973932308, "foobar": -790332482, "a-little-bit-long-string": -985981536,
		"a-little-bit-longer-string": -1486304829, "lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8": -58897971,
		"abc": 479470107} {
		if got := int32(murmur2([]byte(key))); got != want {
			t.Errorf("%q: %d, not %d", key, got, want)
		}
		if p := Partition([]byte(key), 7); p != int(want&0x7fffffff)%7 {
			t.Errorf("%q goes to %d", key, p)
		}
	}
}

// letter makes a record as AMQP's publishers leave it.
func letter(exchange, key string, headers amqp.Table, body []byte) *core.Record {
	f := amqp.Fields{Headers: headers}
	if headers != nil {
		f.Flags = amqp.HasHeaders
	}
	b := append([]byte{letters.Published, byte(len(exchange))}, exchange...)
	b = append(append(b, byte(len(key))), key...)
	return &core.Record{Stamp: 7, Value: body, Headers: []core.Header{{Key: letters.LetterHeader, Value: f.Append(b)}}}
}

func sent(s *sents.Sent, body []byte) *core.Record {
	return &core.Record{Stamp: 7, Value: body, Headers: []core.Header{{Key: sents.SentHeader, Value: s.Append(nil)}}}
}

// said gives a record as text.
func said(r core.Record) string {
	show := func(b []byte) string {
		if b == nil {
			return "null"
		}
		return fmt.Sprintf("%q", b)
	}
	s := fmt.Sprintf("%s=%s at %d", show(r.Key), show(r.Value), r.Stamp)
	for _, h := range r.Headers {
		s += " " + h.Key + ":" + show(h.Value)
	}
	return s
}

func TestWhatOneProtocolSaysEveryOtherCanRead(t *testing.T) {
	var keyed amqp.Table
	keyed = keyed.PutString(interop.KeyHeader, "mine")
	props := []byte("KEYS\x01k\x02WAIT\x01true\x02a\x01b\x02")
	for _, c := range []struct {
		what string
		r    *core.Record
		want string
	}{
		{"a record of Kafka's", &core.Record{Stamp: 7, Headers: []core.Header{{Key: "a"}}}, `null=null at 7 a:null`},
		{"to a queue by its name", letter("", "queue", nil, []byte("b")), `null="b" at 7`},
		{"by an exchange", letter("x", "k", nil, []byte("b")), `"k"="b" at 7 amqp.exchange:"x" amqp.routing_key:"k"`},
		{"by an exchange without a key", letter("x", "", nil, []byte("b")),
			`null="b" at 7 amqp.exchange:"x" amqp.routing_key:""`},
		{"with a key of its own", letter("", "queue", keyed, []byte("b")), `"mine"="b" at 7`},
		{"an empty message", letter("", "queue", keyed, nil), `"mine"="" at 7`},
		{"a deletion", letter("", "queue", keyed.PutBool(interop.TombstoneHeader, true), nil), `"mine"=null at 7`},
		{"a deletion with a body", letter("", "queue", keyed.PutBool(interop.TombstoneHeader, true), []byte("b")), `"mine"=null at 7`},
		{"no deletion", letter("", "queue", keyed.PutBool(interop.TombstoneHeader, false), []byte("b")), `"mine"="b" at 7`},
		{"a deletion with RocketMQ's placeholder", sent(&sents.Sent{Props: []byte("KEYS\x01k\x02" + interop.TombstoneHeader + "\x01true\x02")},
			[]byte("-")), `"k"=null at 7`},
		{"with a time of its own", letter("", "queue", amqp.Table(nil).PutInt(interop.StampHeader, 99), []byte("b")), `null="b" at 99`},
		{"a message of RocketMQ's", sent(&sents.Sent{BornMs: 5, Props: props}, []byte("b")), `"k"="b" at 5 a:"b"`},
		{"an empty one", sent(&sents.Sent{Props: props}, nil), `"k"="" at 7 a:"b"`},
		{"a deletion there", sent(&sents.Sent{Props: []byte("KEYS\x01k\x02" + interop.TombstoneHeader + "\x01true\x02")}, nil), `"k"=null at 7`},
		{"a letter of a later version", &core.Record{Value: []byte("b"), Headers: []core.Header{{Key: letters.LetterHeader,
			Value: []byte{9, 0, 0}}}}, `null="b" at 0`},
		{"a header of Kafka's that has its name", &core.Record{Value: []byte("b"), Headers: []core.Header{{Key: letters.LetterHeader,
			Value: []byte("yes")}}}, `null="b" at 0 amqp:"yes"`},
	} {
		if got := said(Of(c.r)); got != c.want {
			t.Errorf("%s:\n\t%s, not\n\t%s", c.what, got, c.want)
		}
	}
}

func TestWhatRocketmqsClientsCompressedOthersReadAsItWas(t *testing.T) {
	body := []byte(strings.Repeat("long ", 1000))
	var z bytes.Buffer
	w := zlib.NewWriter(&z)
	w.Write(body)
	w.Close()
	var c record.Coder
	pack := func(codec record.Codec) []byte {
		b, err := c.Pack(codec, body)
		if err != nil {
			t.Fatal(err)
		}
		return bytes.Clone(b)
	}
	for codec, packed := range [][]byte{z.Bytes(), pack(record.LZ4), pack(record.Zstd), z.Bytes()} {
		flags := int32(rocket.SysCompressed | codec<<8)
		if p := Of(sent(&sents.Sent{SysFlag: flags}, packed)); !bytes.Equal(p.Value, body) {
			t.Errorf("codec %d: %d bytes", codec, len(p.Value))
		}
		if p := Of(sent(&sents.Sent{SysFlag: flags}, []byte("x"))); string(p.Value) != "x" {
			t.Errorf("codec %d: what is not compressed is %q", codec, p.Value)
		}
	}
}

func TestABatchIsMadePlainWhereClientsSentRecords(t *testing.T) {
	var c record.Coder
	var b record.Builder
	fill := func(s core.Session) []byte {
		b.Reset(s, 3, 1000)
		b.Add(letter("x", "k", nil, []byte("one")))
		b.Add(&core.Record{Stamp: 9, Value: []byte("two")})
		b.Add(letter("x", "l", nil, []byte("three")))
		return b.Finish()
	}
	whole := fill(-5)
	thin, err := record.Filter(whole, func(o core.Offset, _ *core.Record) bool { return o != 1 })
	if err != nil {
		t.Fatal(err)
	}
	for _, batch := range [][]byte{whole, thin} {
		p, _, err := Batch(&c, nil, batch, 0, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		before, _ := record.Parse(batch)
		h, err := record.Check(p)
		if err != nil || h.LastDelta != 2 || h.Count != before.Count || h.Producer != -1 {
			t.Fatalf("%+v, %v", h, err)
		}
		_ = record.Each(p, record.UnpackedMax, func(o core.Offset, r *core.Record) bool {
			if want := []string{`"k"="one"`, `null="two"`, `"l"="three"`}[o]; !strings.HasPrefix(said(*r), want) {
				t.Errorf("at %d %s", o, said(*r))
			}
			return true
		})
	}
	if p, _, err := Batch(&c, nil, fill(0), 0, 1<<20); err != nil || !bytes.Equal(p, fill(0)) {
		t.Error("a batch that a client sent is changed")
	}
}

// TestWhatIsCompressedIsNotLookedThroughOnTheLoop: a few bytes may be megabytes.
func TestWhatIsCompressedIsNotLookedThroughOnTheLoop(t *testing.T) {
	var b record.Builder
	b.Reset(0, 0, 1)
	b.Add(&core.Record{Value: make([]byte, InlineMax/2)})
	batch := b.Finish()
	if n := Weight([][]byte{batch}); n != len(batch) {
		t.Errorf("%d bytes weigh %d", len(batch), n)
	}
	packed, err := record.Recompress(batch, record.Zstd)
	if n := Weight([][]byte{packed}); err != nil || n <= InlineMax {
		t.Errorf("%d compressed bytes weigh %d, %v", len(packed), n, err)
	}
}

func TestARecordIsKeyedAsItsWriterSays(t *testing.T) {
	if r := Keyed(*letter("x", "k", nil, nil)); string(r.Key) != "k" || r.Value == nil || len(r.Headers) != 1 {
		t.Errorf("%+v", r)
	}
	del := letter("x", "k", amqp.Table(nil).PutBool(interop.TombstoneHeader, true), nil)
	if r := Keyed(*del); string(r.Key) != "k" || r.Value != nil {
		t.Errorf("%+v", r)
	}
}

func FuzzOf(f *testing.F) {
	f.Add(letters.LetterHeader, letter("x", "k", amqp.Table(nil).PutInt("n", 1), nil).Headers[0].Value, []byte("v"))
	f.Add(sents.SentHeader, sent(&sents.Sent{SysFlag: 1, Props: []byte("a\x01b\x02")}, nil).Headers[0].Value, []byte("v"))
	f.Fuzz(func(t *testing.T, name string, header, value []byte) {
		p := Of(&core.Record{Value: value, Headers: []core.Header{{Key: name, Value: header}}})
		var fields amqp.Fields
		if _, err := fields.Read(letters.Properties(&p)); err != nil {
			t.Fatal(err)
		}
		if err := fields.Headers.Check(); err != nil {
			t.Fatal(err)
		}
		rocket.EachProp(sents.AppendProps(nil, &p), func(_, v []byte) bool {
			if !rocket.PropSafe(v) {
				t.Fatalf("%q is no property", v)
			}
			return true
		})
	})
}

func TestWhatWasRolledBackIsNoMessage(t *testing.T) {
	at := core.Offset(0)
	batch := func(producer int64, txn bool) []byte {
		var b record.Builder
		b.Reset(0, 0, 1)
		b.Add(&core.Record{Value: []byte("v")})
		out := b.Finish()
		record.SetProducer(out, producer, 0, 0, txn)
		return out
	}
	spans := []core.Span{{Producer: 1, First: 1}}
	left := Aborted(spans)
	for _, c := range []struct {
		what  string
		batch []byte
		pass  bool
	}{
		{"before it", batch(1, true), false}, {"of it", batch(1, true), true}, {"another producer's", batch(2, true), false},
		{"its producer's without a transaction", batch(1, false), false},
		{"another's end", record.NewMarker(record.Commit, 2, 0, 0, 1), true},
		{"its end", record.NewMarker(record.Abort, 1, 0, 0, 1), true}, {"the next one's", batch(1, true), false},
		{"the next one's end", record.NewMarker(record.Commit, 1, 0, 0, 1), true},
	} {
		record.SetBase(c.batch, at, 1)
		at++
		h, err := record.Parse(c.batch)
		if err != nil {
			t.Fatal(err)
		}
		if got := left.Pass(&h, c.batch); got != c.pass {
			t.Errorf("%s: passed over is %v", c.what, got)
		}
	}
	if len(spans) != 1 || spans[0].Producer != 1 {
		t.Error("what was read is changed")
	}
}

// amqpBatch returns a batch of n AMQP messages that each have one header.
func amqpBatch(n int) []byte {
	var b record.Builder
	b.Reset(-2, 0, 0)
	for range n {
		b.Add(letter("", "queue", amqp.Table(nil).PutString("trace", "4bf92f3577b34da6"), make([]byte, 100)))
	}
	return b.Finish()
}

func TestBatchAllocatesNothingForEachMessage(t *testing.T) {
	const messages = 100
	var c record.Coder
	batch := amqpBatch(messages)
	if n := testing.AllocsPerRun(5, func() { Batch(&c, nil, batch, 0, 1<<20) }); n > 5 {
		t.Errorf("%v allocations for %d messages", n, messages)
	}
}

func BenchmarkBatch(b *testing.B) {
	var c record.Coder
	batch, buf := amqpBatch(100), make([]byte, 32<<10)
	b.ReportAllocs()
	for b.Loop() {
		Batch(&c, buf, batch, 0, 1<<20)
	}
}

func TestBatchConvertsEachRecordLikeOf(t *testing.T) {
	var b record.Builder
	var want []string
	b.Reset(-2, 0, 0)
	for i := range 40 { // The number of headers grows and shrinks, and the formats alternate.
		var table amqp.Table
		var props []byte
		own := core.Record{Stamp: 7}
		for k := range i * 3 % 7 {
			name, value := fmt.Sprint("name", k), fmt.Sprint(i, k)
			table, props = table.PutString(name, value), rocket.AppendProp(props, name, value)
			own.Headers = append(own.Headers, core.Header{Key: name, Value: []byte(value)})
		}
		r := []*core.Record{letter("x", "key", table, nil), letter("x", "", table, nil), sent(&sents.Sent{Props: props}, nil), &own}[i%4]
		b.Add(r)
		want = append(want, said(Of(r)))
	}
	var c record.Coder
	p, _, err := Batch(&c, make([]byte, 1<<16), b.Finish(), 0, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	err = record.Each(p, record.UnpackedMax, func(_ core.Offset, r *core.Record) bool {
		got = append(got, said(*r))
		return true
	})
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q (%v), want %q", got, err, want)
	}
}
