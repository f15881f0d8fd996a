package amqp091

import (
	"testing"

	"trine/internal/protocol/rabbitmq/wire"
)

func TestFullChannelLeavesMessagesInTheirQueues(t *testing.T) {
	c := newClient(t)
	c.says(&wire.QueueDeclare{Queue: "a"}, &wire.QueueDeclare{Queue: "b"}, &wire.BasicQos{PrefetchCount: 2, Global: true},
		&wire.BasicConsume{Queue: "a"}, &wire.BasicConsume{Queue: "b"})
	for range 2 {
		c.wants(c.publishes("a", ""), "Deliver")
	}
	for range 3 {
		c.wants(c.publishes("b", ""), "")
	}
	c.has("b", 3)
	c.wants(c.says(&wire.BasicAck{DeliveryTag: 1}), "Deliver")
	c.has("b", 2)
	c.says(&wire.BasicQos{Global: true})
	c.has("b", 0)
}
