package amqp091

import (
	"log/slog"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rabbitmq/wire"
)

// endingCore lets a test end the latest consumer, as the core does after its node was unreachable.
type endingCore struct {
	*fronttest.Broker
	end func(core.Kind)
}

type endingQueues struct {
	front.Queue
	c *endingCore
}

func (c *endingCore) Queue() front.Queue { return endingQueues{c.Broker.Queue(), c} }

func (q endingQueues) Attach(a core.Attach, h core.Holder, done func(error)) {
	q.c.end = func(kind core.Kind) { h.Ended(a.Consumer, &core.Error{Op: "consume", Kind: kind}) }
	q.Queue.Attach(a, h, done)
}

func TestConsumerThatLostItsQueueClosesItsConnection(t *testing.T) {
	for kind, closes := range map[core.Kind]bool{core.Locked: true, core.Fenced: true, core.NotExist: false} {
		b := &endingCore{Broker: fronttest.New()}
		t.Cleanup(b.Close)
		f := New(b, Options{Clock: b.Now, Log: slog.New(slog.DiscardHandler)})
		b.Idle()
		c := &client{connect(f, b.Broker), t}
		c.says(&wire.QueueDeclare{Queue: "q", Durable: true}, &wire.BasicConsume{Queue: "q", Exclusive: true})
		c.publishes("q", "")
		b.end(kind)
		c.feed(wire.AppendMethod(nil, 1, &wire.BasicAck{DeliveryTag: 1}))
		if !closes {
			c.said()
			c.wants(c.says(&wire.BasicQos{}), "QosOk") // the acknowledgment has not closed the channel
		} else if m := c.closeReason(); m == nil || m.Code != wire.ConnectionForced {
			t.Errorf("%v: got %+v, want CONNECTION_FORCED", kind, m)
		}
	}
}
