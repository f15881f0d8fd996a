package amqp091

import (
	"testing"

	"trine/internal/protocol/rabbitmq/wire"
)

// TestCancelledAutoAckConsumerGetsWhatIsOnItsWay: a client publishes and cancels its consumer at once. What the
// queue gave that consumer is nobody else's: it comes before cancel-ok.
func TestCancelledAutoAckConsumerGetsWhatIsOnItsWay(t *testing.T) {
	h := newHand(t)
	b := wire.AppendMethod(hello(), 1, &wire.QueueDeclare{Queue: "q"})
	h.feed(wire.AppendMethod(b, 1, &wire.BasicConsume{Queue: "q", Tag: "t", NoAck: true}))
	h.said()
	b = nil
	for range 3 {
		b = message091(b, 1, "", "q", "m", false)
	}
	b = wire.AppendMethod(b, 1, &wire.BasicCancel{Tag: "t"})
	h.feed(wire.AppendMethod(b, 1, &wire.BasicGet{Queue: "q"}))
	if got := methods(t, h.said()); got != "Deliver Deliver Deliver CancelOk GetEmpty" {
		t.Errorf("the client is told: %s", got)
	}
}
