//go:build full

package console

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/support/nodes"
)

func TestDelayedRetryIsConfiguredAndShown(t *testing.T) {
	c := sharedCluster(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	// Only a client can delay a message: the management API requeues without a delay.
	conn, err := amqp.Dial("amqp://" + c.Hosts[0])
	must(err)
	defer conn.Close()
	ch, err := conn.Channel()
	must(err)
	_, err = ch.QueueDeclare("retry.failed", true, false, false, false,
		amqp.Table{"x-queue-type": "quorum", "x-delayed-retry-type": "all", "x-delayed-retry-min": 3_600_000})
	must(err)
	nodes.Publish(t, ch, "retry.failed", []string{"job"})
	delivery, _, err := ch.Get("retry.failed", false)
	must(err)
	must(delivery.Reject(true))
	runStories(t, c, "retry.mjs")
}
