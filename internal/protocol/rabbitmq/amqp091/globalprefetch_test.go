package amqp091

import (
	"strings"
	"testing"
	"time"

	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/memory"
)

func TestMessageBeyondTheGlobalPrefetchIsRequeuedWhenMemoryIsLow(t *testing.T) {
	c := newClient(t)
	c.says(&wire.QueueDeclare{Queue: "a"}, &wire.QueueDeclare{Queue: "b"}, &wire.BasicQos{PrefetchCount: 1, Global: true},
		&wire.BasicConsume{Queue: "a"}, &wire.BasicConsume{Queue: "b"})
	c.wants(c.publishes("a", ""), "Deliver")
	c.feed(message091(nil, 1, "", "b", strings.Repeat("x", memory.Small+1), false))
	c.has("b", 0)
	c.conn.(*conn).Broker().Budget().Account().SetBudget(4 * memory.Small)
	for range 3 {
		c.wants(c.passes(time.Second), "")
	}
	c.has("b", 1)
	c.wants(c.says(&wire.BasicAck{DeliveryTag: 1}), "Deliver")
}
