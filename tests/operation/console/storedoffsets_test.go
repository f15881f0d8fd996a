//go:build full

package console

import (
	"fmt"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"

	"trine/tests/support/nodes"
)

func TestStoredOffsetsAreShown(t *testing.T) {
	c := sharedCluster(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ch := channel(t, c)
	_, err := ch.QueueDeclare("tracked", true, false, false, false, amqp.Table{"x-queue-type": "stream"})
	must(err)
	defer ch.QueueDelete("tracked", false, false, false)
	nodes.Publish(t, ch, "tracked", make([]string, 10))
	env, err := stream.NewEnvironment(stream.NewEnvironmentOptions().SetHost(c.Hosts[0]).SetRPCTimeout(time.Minute))
	must(err)
	defer env.Close()
	must(env.StoreOffset("billing <b>", "tracked", 2))

	c.Until(t, 1, func(*nodes.Status) error {
		out, err := nodes.Trine("queue", "describe", "tracked", "--http", c.Hosts[0]+":15672")
		if err == nil && !strings.Contains(out, "billing <b> at 2, lag 7") {
			err = fmt.Errorf("trine queue describe lacks the stored offset:\n%s", out)
		}
		return err
	})
	runStories(t, c, "storedoffsets.mjs")
}
