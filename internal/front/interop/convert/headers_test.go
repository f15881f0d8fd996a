package convert

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/interop"
	letters "trine/internal/protocol/rabbitmq/interop"
	amqp "trine/internal/protocol/rabbitmq/wire"
	sents "trine/internal/protocol/rocketmq/interop"
	rocket "trine/internal/protocol/rocketmq/wire"
)

func TestEveryHeaderReachesReadersOfEveryProtocol(t *testing.T) {
	names := append(slices.Sorted(maps.Keys(sents.SystemProperties)), "", "a\x01b", "\xff", strings.Repeat("n", 300),
		interop.KeyHeader, interop.StampHeader, interop.LongHeaders, "x-stream-offset", "ordinary")
	value := []byte("the value")
	for _, name := range names {
		r := core.Record{Stamp: 7, Key: []byte("k"), Value: []byte("v"), Headers: []core.Header{{Key: name, Value: value}}}

		visible := false // to a gRPC client, which sees the fewest properties
		rocket.EachProp(sents.AppendProps(nil, &r), func(k, v []byte) bool {
			shown := !sents.SystemProperties[string(k)] || string(k) == rocket.PropTags || string(k) == rocket.PropUniqueKey
			visible = visible || shown && bytes.Equal(v, value)
			return true
		})
		if !visible {
			t.Errorf("RocketMQ does not get the header %q", name)
		}

		var f amqp.Fields
		if _, err := f.Read(letters.Properties(&r)); err != nil {
			t.Fatal(err)
		}
		table := map[string][]byte{} // as a client keeps it: the last value of a name
		for key, v, rest, ok := f.Headers.Next(); ok; key, v, rest, ok = rest.Next() {
			table[string(key)] = v.Raw
		}
		delete(table, "x-stream-offset") // a delivery sets it
		if !bytes.Contains(bytes.Join(slices.Collect(maps.Values(table)), nil), value) {
			t.Errorf("AMQP does not get the header %q", name)
		}
	}
}

func TestRocketMQProducerSetsReservedHeaderByItsAlias(t *testing.T) {
	p := Of(sent(&sents.Sent{Props: []byte(interop.ReservedPrefix + "CORRELATION_ID\x01c-17\x02")}, []byte("v")))
	if len(p.Headers) != 1 || p.Headers[0].Key != "CORRELATION_ID" || string(p.Headers[0].Value) != "c-17" {
		t.Errorf("got headers %q", p.Headers)
	}
}

func TestHeadersAboveRocketMQsLimitAreCounted(t *testing.T) {
	props := sents.AppendProps(nil, &core.Record{Value: []byte("v"), Headers: []core.Header{
		{Key: "large", Value: bytes.Repeat([]byte("x"), 40_000)}, {Key: "small", Value: []byte("s")}}})
	if want := "small\x01s\x02" + interop.OmittedHeaders + "\x011\x02"; string(props) != want {
		t.Errorf("got %q, want %q", props, want)
	}
}
