package clienttest

import (
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"trine/internal/core"
	amqp "trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/service/counters"
)

// TestTrafficCountsWhatQueuesTakeAndGive rejects a message too, which its dead letters' queue takes.
func TestTrafficCountsWhatQueuesTakeAndGive(t *testing.T) {
	n := counters.New()
	h := newHouse(t, amqp.Options{Traffic: n.For("amqp")})
	ch := h.channel()
	declare(t, ch, "dead", nil)
	declare(t, ch, "orders", amqp091.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
	for range 3 {
		publish(t, ch, "", "orders", "body")
	}
	publish(t, ch, "", "nowhere", "body")
	got, err := ch.Consume("orders", "", false, false, false, false, nil)
	ok(t, err)
	for i := range 3 {
		d := receive(t, got)
		ok(t, d.Reject(i == 0))
	}
	ok(t, receive(t, got).Ack(false))
	stream := func(name string) core.StreamID {
		return h.front.View().Queue("/", name).Stream.ID
	}
	want := func(name string, in, out uint64) bool {
		s := n.Streams()[stream(name)]
		return s.In == (counters.Sum{Messages: in, Bytes: 4 * in}) &&
			s.Out == (counters.Sum{Messages: out, Bytes: 4 * out})
	}
	for end := time.Now().Add(30 * time.Second); !want("orders", 3, 4) || !want("dead", 2, 0); {
		if time.Now().After(end) {
			t.Fatalf("%v, should be 3 in and 4 out of orders, 2 into dead", n.Streams())
		}
		time.Sleep(5 * time.Millisecond)
	}
}
