package amqp10

import (
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/model"
)

func TestOnlyFastPipeliningClientsAreReadInBatches(t *testing.T) {
	d := newDriver(t, model.Options{})
	d.feed(append(greeting(1<<20), frames(senderTo(0, "q"))...))
	var id uint32
	for _, step := range []struct {
		what     string
		after    core.Time
		messages int
		delayed  bool
	}{
		{"a client that waits for each outcome", 0, 1, false},
		{"a few messages in flight", 0, pipelinedUnconfirmed - 1, false},
		{"a deep pipeline", 0, pipelinedUnconfirmed, true},
		{"a delay that has collected frames", core.Millisecond, coalesceFramesMin, true},
		{"a delay that has not", core.Millisecond, 1, false},
		{"the next burst", 0, 1, true},
		{"a pause", pipelinedFor, 1, false},
		{"a client that waits again", 0, 1, false},
	} {
		var input []byte
		for range step.messages {
			input = appendTransfer(input, 0, wire.Transfer{DeliveryID: wire.Some(id)}, data("x"))
			id++
		}
		d.advance(step.after)
		if d.feed(input); d.conn.Coalesce() != step.delayed {
			t.Errorf("after %s, Coalesce() = %v", step.what, !step.delayed)
		}
	}
}
