package amqp091

import (
	"bytes"
	"testing"
	"time"

	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/wire"
)

// another opens a second connection to the same node.
func (c *client) another() *client {
	h := &hand{b: c.b, id: c.Info().ID + socket.NextID()}
	h.conn = c.conn.(*conn).f.Open(h)
	return &client{h, c.t}
}

func TestConnectionStartAnnouncesTheRabbitMQVersion(t *testing.T) {
	c := newClient(t).another()
	c.feed(wire.ProtocolHeader[:])
	if start := c.said(); !bytes.Contains(start, wire.Table(nil).PutString("version", "4.3.0")) {
		t.Errorf("connection.start is %q, want version 4.3.0", start)
	}
}

func TestStreamConsumerAtItsPrefetchLimitIsCanceledWithItsStream(t *testing.T) {
	c := newClient(t)
	c.conn.(*conn).clientCancel = true
	c.says(&wire.QueueDeclare{Queue: "s", Durable: true, Arguments: wire.Table(nil).PutString("x-queue-type", "stream")},
		&wire.BasicQos{PrefetchCount: 1}, &wire.BasicConsume{Queue: "s", Tag: "t"})
	c.wants(c.publishes("s", ""), "Deliver")
	c.wants(c.says(&wire.QueueDelete{Queue: "s"}), "QueueDeleteOk Cancel")
	c.wants(c.says(&wire.BasicAck{DeliveryTag: 1}), "")
}

func TestCanceledReplyConsumerGetsNoNoticeAndLeavesNoQueue(t *testing.T) {
	c := newClient(t)
	c.conn.(*conn).clientCancel = true
	c.wants(c.says(&wire.BasicConsume{Queue: model.ReplyQueue, Tag: "t", NoAck: true}), "ConsumeOk")
	name := c.conn.(*conn).channels[1].reply.Queue.Name
	c.wants(c.publishes(name, ""), "Deliver")
	c.wants(c.says(&wire.BasicCancel{Tag: "t"}), "CancelOk")
	if c.conn.(*conn).f.View().Queue("/", name) != nil {
		t.Errorf("queue %s still exists", name)
	}
}

func TestMessageThatWaitedForDiskSpaceGetsThePolicyTTL(t *testing.T) {
	c := newClient(t)
	c.says(&wire.QueueDeclare{Queue: "q", Durable: true})
	c.publishes("q", "") // the policy applies to each message, because the queue is not empty
	c.policy(`{"message-ttl": 1000}`)
	c.cramp(true)
	c.publishes("q", "")
	c.cramp(false)
	c.says(&wire.BasicGet{Queue: "q", NoAck: true})
	c.passes(2 * time.Second)
	c.has("q", 0)
}
