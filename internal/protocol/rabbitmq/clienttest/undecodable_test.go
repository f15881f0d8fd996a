package clienttest

import (
	"testing"

	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/topology"
)

func TestStreamConsumerReportsAnUndecodableBatch(t *testing.T) {
	h := newHouse(t, amqp091.Options{})
	ch := streamOf(t, h, "s", 1)
	h.broker.Garble(topology.StreamName("/", "s"))
	readStream(t, ch, "s", 10, "first")
	until(t, "the batch is reported", func() bool { return h.broker.Undecodable() > 0 })
}
