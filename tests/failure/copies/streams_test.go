//go:build full

package copies

import (
	"errors"
	"fmt"

	streamamqp "github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"

	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

// withStreams calls use with a client of the stream protocol.
func (c *cell) withStreams(use func(*stream.Environment)) {
	c.Helper()
	hosts := c.run.cluster().Hosts
	env := nodes.Must(stream.NewEnvironment(stream.NewEnvironmentOptions().SetHost(hosts[len(hosts)-1]).SetRPCTimeout(site.Timeout)))(c)
	defer env.Close()
	use(env)
}

// sendNumbered sends messages whose bodies are their publishing IDs.
func (c *cell) sendNumbered(env *stream.Environment, ids ...int64) {
	c.Helper()
	producer := nodes.Must(env.NewProducer(c.name, stream.NewProducerOptions().SetProducerName("writer").SetConfirmationTimeOut(site.Timeout)))(c)
	defer producer.Close()
	confirmations := producer.NotifyPublishConfirmation()
	for _, id := range ids {
		message := streamamqp.NewMessage(fmt.Append(nil, id))
		message.SetPublishingId(id)
		check(c, producer.Send(message))
		if statuses := <-confirmations; len(statuses) != 1 || !statuses[0].IsConfirmed() {
			c.Fatalf("the message %d was not confirmed", id)
		}
	}
}

func streamOffsets(c *cell) {
	stored := func(env *stream.Environment) any {
		offset, err := env.QueryOffset("reader", c.name)
		if errors.Is(err, stream.OffsetNotFoundError) {
			return "none"
		}
		return nodes.Must(offset, err)(c)
	}
	c.withStreams(func(env *stream.Environment) {
		check(c, env.DeclareStream(c.name, nil))
		c.sendNumbered(env, 1, 2, 3)
		check(c, env.StoreOffset("reader", c.name, 1))
		c.Await("stored offset", func() any { return stored(env) }, "1")
	})
	c.copy()
	c.withStreams(func(env *stream.Environment) { c.Expect("stored offset", stored(env), "1") })
	c.publish(c.channel(), c.name, end)
	c.Expect("messages", c.readStream(), "1, 2, 3")
}

func streamDeduplication(c *cell) {
	c.withStreams(func(env *stream.Environment) {
		check(c, env.DeclareStream(c.name, nil))
		c.sendNumbered(env, 10, 20)
	})
	c.copy()
	c.withStreams(func(env *stream.Environment) {
		c.Expect("last publishing ID", nodes.Must(env.QuerySequence("writer", c.name))(c), "20")
		c.sendNumbered(env, 15, 20, 30)
	})
	c.publish(c.channel(), c.name, end)
	c.Expect("messages", c.readStream(), "10, 20, 30")
}
