package archive

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/wire"
)

func expectError(t *testing.T, what any, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%v: got the error %v, want %q", what, err, want)
	}
}

type block struct {
	kind Kind
	data []byte
}

func TestCheckerFindsInconsistentBlocks(t *testing.T) {
	encoded := func(k Kind, fields func(*wire.Coder)) block { return block{k, wire.Append(nil, fields)} }
	batch := func(offset core.Offset) []byte {
		var b record.Builder
		b.Reset(0, 0, 1)
		b.Add(&core.Record{Value: []byte("a")})
		b.Add(&core.Record{Value: []byte("b")})
		data := b.Finish()
		record.SetBase(data, offset, 1)
		return data
	}
	batches := func(stream uint32, all ...[]byte) block {
		return encoded(KindBatches, (&Batches{stream, slices.Concat(all...)}).Fields)
	}
	tracking := func(stream uint32, name string) block {
		return encoded(KindTracking, (&Tracking{stream, core.Tracking{Offsets: []core.Tracked{{Name: name}}}}).Fields)
	}
	index := func(documents int64, streams ...Held) block {
		return encoded(KindContents, (&Contents{Streams: streams, Documents: documents}).Fields)
	}
	stream := encoded(KindStream, (&Stream{Number: 1, Definition: core.Definition{Name: "q"}}).Fields)
	documents := encoded(KindDocuments, (&Documents{All: make([]Document, 2)}).Fields)
	flipped := batch(0)
	flipped[len(flipped)-2]++
	type row struct {
		blocks []block // after Begin and the stream
		err    string
	}
	rows := []row{
		{[]block{batches(1, batch(0), batch(2)), stream, documents, documents, batches(1, batch(9)), tracking(1, "a"), {99, []byte{0xff}},
			encoded(KindDeadLetters, (&DeadLetters{Stream: 1}).Fields), index(4, Held{Number: 1, Name: "q", Records: 6})}, ""},
		{[]block{{KindBegin, nil}}, "blocks are out of order"},
		{[]block{{KindFailure, []byte("disk full")}}, "disk full"},
		{[]block{batches(2, batch(0))}, "messages refer to unknown stream 2"},
		{[]block{batches(1, batch(0)[:70])}, "invalid message block in q"},
		{[]block{batches(1, flipped)}, "invalid record batch in q at offset 0"},
		{[]block{batches(1, batch(0)), batches(1, batch(1))}, "offset 1, expected at least 2"},
		{[]block{tracking(2, "a")}, "stored offsets refer to unknown stream 2"},
		{[]block{tracking(1, "")}, "invalid stored offsets in q"},
		{[]block{encoded(KindDeadLetters, (&DeadLetters{Stream: 2}).Fields)}, "dead letters refer to unknown stream 2"},
		{[]block{index(0, Held{Number: 2, Name: "q"})}, "the messages of q do not match"},
		{[]block{index(0, Held{Number: 1, Name: "r"})}, "the messages of r do not match"},
		{[]block{index(0, Held{Number: 1, Name: "q", Records: 1})}, "the messages of q do not match"},
		{[]block{index(0)}, "found 1 streams and 0 documents, but the index lists 0 and 0"},
		{[]block{index(1, Held{Number: 1, Name: "q"})}, "but the index lists 1 and 1"},
	}
	for _, k := range []Kind{KindStream, KindBatches, KindDocuments, KindContents, KindTracking, KindDeadLetters} {
		rows = append(rows, row{[]block{{k, []byte{0xff}}}, "malformed block"})
	}
	for i, row := range rows {
		var c Checker
		var err error
		for _, b := range append([]block{{KindBegin, nil}, stream}, row.blocks...) {
			err = errors.Join(err, c.Take(b.kind, b.data))
		}
		expectError(t, i, err, row.err)
	}
	expectError(t, "no Begin", new(Checker).Take(stream.kind, stream.data), "blocks are out of order")
}

func TestVerifyEndsWithTheErrorOfItsCallback(t *testing.T) {
	b, _ := sample(t, false)
	_, err := Verify(bytes.NewReader(b), func(*Reader, Kind, []byte) error { return errors.New("callback") })
	expectError(t, "Verify", err, "callback")
}

// fill sets each field to a different nonzero value.
func fill(v reflect.Value, next *int) {
	switch *next++; v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), next)
	case reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i), next)
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), next)
	case reflect.Bool:
		v.SetBool(true)
	case reflect.String:
		v.SetString(strings.Repeat("x", *next))
	default:
		v.Set(reflect.ValueOf(*next).Convert(v.Type()))
	}
}

func TestEveryFieldOfABlockIsStored(t *testing.T) {
	type fields interface{ Fields(*wire.Coder) }
	for _, want := range []fields{&Begin{}, &Stream{}, &Batches{}, &Tracking{}, &DeadLetters{}, &Documents{}, &Contents{}} {
		fill(reflect.ValueOf(want).Elem(), new(int))
		if s, ok := want.(*Stream); ok { // these belong to the cluster that has the stream
			s.Owner, s.Role, s.Origin, s.RestoredAt, s.Keep.RestoredAt = core.Owner{}, 0, 0, 0, 0
		}
		got := reflect.New(reflect.TypeOf(want).Elem()).Interface().(fields)
		if err := Decode(wire.Append(nil, want.Fields), got.Fields); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v and %v, want %+v", got, err, want)
		}
	}
}
