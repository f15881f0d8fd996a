//go:build full

package connected

import (
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"
	streamamqp "github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/ha"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"

	"trine/tests/support/matrix"
)

var streamQueue = amqp.Table{"x-queue-type": "stream"}

// openStreams returns a client of the stream protocol that knows the given nodes. The library chooses the nodes of its
// producers and consumers by itself.
func (c *cell) openStreams(known ...int) (*stream.Environment, error) {
	uris := matrix.Describe(known, func(node int) string { return "rabbitmq-stream://guest:guest@" + c.run.host(node) + ":5552/%2f" })
	return stream.NewEnvironment(stream.NewEnvironmentOptions().SetUris(uris))
}

func (c *cell) streams() (env *stream.Environment) {
	c.Helper()
	c.eventually(func() (err error) {
		env, err = c.openStreams(from(c.client)...)
		return err
	})
	c.Cleanup(func() { _ = env.Close() }) // a disturbance may have closed its connections
	return env
}

func (f *flow) publishStream() {
	c, env := f.c, f.c.streams()
	var producer *ha.ReliableProducer
	c.eventually(func() (err error) {
		producer, err = ha.NewReliableProducer(env, c.name, stream.NewProducerOptions(), func(statuses []*stream.ConfirmationStatus) {
			for _, status := range statuses {
				if status.IsConfirmed() {
					f.confirm(string(status.GetMessage().GetData()[0]))
				}
			}
		})
		return err
	})
	c.Cleanup(func() { _ = producer.Close() }) // it may be reconnecting
	f.publishAsync(func(body string) error { return producer.Send(streamamqp.NewMessage([]byte(body))) })
}

func (f *flow) consumeStream(role string, options *stream.ConsumerOptions) {
	c, env := f.c, f.c.streams()
	c.eventually(func() error {
		consumer, err := ha.NewReliableConsumer(env, c.name, options.SetOffset(stream.OffsetSpecification{}.First()),
			func(_ stream.ConsumerContext, m *streamamqp.Message) { f.receiveAs(role, string(m.GetData())) })
		if err == nil {
			c.Cleanup(func() { _ = consumer.Close() }) // it may be reconnecting
		}
		return err
	})
}

func streamClients(c *cell) {
	c.declare(c.name, streamQueue)
	f := c.newFlow()
	f.consumeStream("the consumer", stream.NewConsumerOptions())
	f.publishStream()
	f.verify()
}

func streamSingleActiveConsumer(c *cell) {
	c.declare(c.name, streamQueue)
	f := c.newFlow()
	for _, role := range []string{"the first", "the second"} {
		f.consumeStream(role, stream.NewConsumerOptions().SetConsumerName(c.name).SetSingleActiveConsumer(stream.NewSingleActiveConsumer(
			func(string, bool) stream.OffsetSpecification { return stream.OffsetSpecification{}.First() })))
	}
	f.publishStream()
	f.disturb()
	f.awaitOneReceiver()
	f.finish()
}

// storeStreamOffset reads the offset back, because the protocol does not confirm it.
func storeStreamOffset(c *cell) {
	c.declare(c.name, streamQueue)
	c.fill("first", "second")
	c.operate(operation{slow: true, change: func(node int) error {
		env, err := c.openStreams(node)
		if err != nil {
			return err
		}
		defer env.Close()
		if err := env.StoreOffset(c.name, c.name, 1); err != nil {
			return err
		}
		offset, err := env.QueryOffset(c.name, c.name)
		if err == nil && offset != 1 {
			return fmt.Errorf("the stored offset is %d", offset)
		}
		return err
	}})
}
