package amqp10

import (
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/model"
)

func TestPipelineCountsUnconfirmedMessages(t *testing.T) {
	d := newDriver(t, model.Options{})
	d.feed(append(greeting(1<<20), frames(senderTo(0, "q"))...))
	var id uint32
	d.do(func(now core.Now) {
		for _, messages := range []int{5, 0, 40} {
			var input []byte
			for range messages {
				input = appendTransfer(input, 0, wire.Transfer{DeliveryID: wire.Some(id)}, data("x"))
				id++
			}
			if err := d.conn.Feed(now, input); err != nil {
				t.Error(err)
			}
			if received, inFlight := d.conn.Pipeline(); received != messages || messages > 0 && inFlight != int(id) {
				t.Errorf("Pipeline() = %d, %d; want %d, %d", received, inFlight, messages, id)
			}
		}
	})
}
