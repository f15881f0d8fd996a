//go:build full

package shovels

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

func TestChangedShovelStartsAlthoughItsFormerDestinationIsFull(t *testing.T) {
	b := startCluster(t, []string{"127.0.63.9"})[0]
	check(t, b.api(guest, "PUT", "queues/%2F/full",
		object{"durable": true, "arguments": object{"x-max-length": 0, "x-overflow": "reject-publish"}}, nil))
	b.shovel(t, guest, "corrected", object{"src-exchange": "amq.direct", "src-exchange-key": "stuck", "dest-queue": "full"})
	b.await(t, "corrected", "trine_state:running")
	check(t, b.channel(t).Publish("amq.direct", "stuck", false, false, amqp.Publishing{}))
	b.await(t, "corrected", "pending:1")

	b.fill(t, "orders", nil, 3, 1)
	b.shovel(t, guest, "corrected", object{"src-queue": "orders", "dest-queue": "archive"})
	b.await(t, "corrected", "trine_state:running", "forwarded:3")
	b.awaitReady(t, "shovel: /:corrected", 1, 1)
}
