//go:build full

package console

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/support/nodes"
)

// TestChartsSurviveARestart has its own cluster, because it kills all nodes. It waits a minute for their first save.
func TestChartsSurviveARestart(t *testing.T) {
	c, err := nodes.DevAt("127.0.27.1", t.TempDir(), 3)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Stop)
	mustRequest(t, c, "PUT", "queues/%2F/charted", `{"durable":true,"arguments":{"x-queue-type":"quorum"}}`)
	mustRequest(t, c, "POST", "bindings/%2F/e/amq.fanout/q/charted", `{}`)
	ch := channel(t, c)
	for range 40 {
		if err := ch.Publish("amq.fanout", "", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent}); err != nil {
			t.Fatal(err)
		}
	}
	read(t, c)
	runStories(t, c, "history.mjs")
}
