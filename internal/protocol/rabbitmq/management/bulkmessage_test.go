package management

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/bulk"
)

// drawValue returns a value of any type. It avoids NaN, whose payload has no text form, and negative zero, which is an
// integer in JSON.
func drawValue(t *rapid.T, depth int) wire.Value {
	sizes := map[byte]int{'b': 1, 'B': 1, 's': 2, 'u': 2, 'I': 4, 'i': 4, 'l': 8, 'T': 8, 'D': 5, 'S': 3, 'x': 3, 'V': 0}
	v := wire.Value{Type: rapid.SampledFrom([]byte("bBsuIilTDSxVfdAF"[:14+min(depth, 1)*2])).Draw(t, "type")}
	switch v.Type {
	case wire.TypeFloat:
		v.Raw = binary.BigEndian.AppendUint32(nil, math.Float32bits(rapid.Float32().Draw(t, "float")+0))
	case wire.TypeDouble:
		v.Raw = binary.BigEndian.AppendUint64(nil, math.Float64bits(rapid.Float64().Draw(t, "double")+0))
	case wire.TypeTable:
		if v.Raw = drawTable(t, depth-1); rapid.IntRange(0, 4).Draw(t, "like binary") == 0 {
			v.Raw = wire.Table(nil).PutString("base64", "aGk=")
		}
	case wire.TypeArray:
		for range rapid.IntRange(0, 3).Draw(t, "elements") {
			v.Raw = wire.Array(v.Raw).Put(drawValue(t, depth-1))
		}
	default:
		v.Raw = rapid.SliceOfN(rapid.Byte(), sizes[v.Type], sizes[v.Type]).Draw(t, "bytes")
	}
	return v
}

func drawTable(t *rapid.T, depth int) (table wire.Table) {
	for i := range rapid.IntRange(1, 4).Draw(t, "fields") {
		table = table.Put(fmt.Sprint("field", i), drawValue(t, depth))
	}
	return table
}

func TestHeadersKeepTheirTypesInJSON(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sent := wire.Fields{Flags: wire.HasHeaders, Headers: drawTable(t, 2)}
		queue := &bulk.Target{Kind: bulk.Queue, Name: "q", HeaderTypes: true}
		var m bulk.Message
		var a bulk.Attributes
		present(&amqp091.LocalMessage{Properties: sent.Append(nil), Body: []byte("x")}, queue, &m, &a)
		m.Attributes, _ = a.Encode()

		out, err := (&publishEncoder{target: queue}).encode(&m)
		if err != nil {
			t.Fatalf("%s: %v", m.Attributes, err)
		}
		var got wire.Fields
		if _, err := got.Read(out.Properties); err != nil || !bytes.Equal(got.Headers, sent.Headers) {
			t.Fatalf("%s: got headers %q (%v), want %q", m.Attributes, got.Headers, err, sent.Headers)
		}
	})
}

func TestDecimalsAreSigned(t *testing.T) {
	m := bulk.Message{Attributes: []byte(`{"headers":{"n":"-0.05"},"header_types":{"n":"decimal"}}`)}
	queue := &bulk.Target{Kind: bulk.Queue}
	out, err := (&publishEncoder{target: queue}).encode(&m)
	var a bulk.Attributes
	if present(&out, queue, &m, &a); err != nil || a.Headers["n"] != "-5e-2" {
		t.Errorf("got %v, %v", a.Headers, err)
	}
}

func TestHeaderThatDoesNotFitItsTypeIsRejected(t *testing.T) {
	for attributes, want := range map[string]string{
		`{"headers":{"n":300},"header_types":{"n":"byte"}}`:          `"n": "300" is not a valid byte`,
		`{"headers":{"n":["1,5"]},"header_types":{"n":["decimal"]}}`: `"1,5" is not a valid decimal`,
		`{"headers":{"n":1},"header_types":{"n":"binary"}}`:          `"1" is not a valid binary`,
		`{"headers":{"n":1},"header_types":{"n":"int"}}`:             `unknown type "int"`,
		`{"headers":{"n":1},"header_types":{"n":{"m":"decimal"}}}`:   "does not match a value of type long",
	} {
		encoder := publishEncoder{target: &bulk.Target{Kind: bulk.Queue}}
		if _, err := encoder.encode(&bulk.Message{Attributes: []byte(attributes)}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", attributes, err, want)
		}
	}
}
