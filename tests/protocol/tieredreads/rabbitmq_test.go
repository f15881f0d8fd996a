//go:build full

package tieredreads

import (
	"slices"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
	streamamqp "github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"

	"trine/tests/support/nodes"
)

func (c cluster) channel(t *testing.T) *amqp.Channel {
	conn := nodes.Must(amqp.Dial("amqp://guest:guest@" + c.Hosts[0]))(t)
	t.Cleanup(func() { conn.Close() })
	return nodes.Must(conn.Channel())(t)
}

func (c cluster) consumeAMQP(t *testing.T, name string, offset any) <-chan string {
	ch, bodies := c.channel(t), make(chan string, 1000)
	check(t, ch.Qos(1000, 0, false))
	deliveries := nodes.Must(ch.Consume(name, "", false, false, false, false, amqp.Table{"x-stream-offset": offset}))(t)
	go func() {
		for d := range deliveries {
			bodies <- string(d.Body)
		}
	}()
	return bodies
}

func (c cluster) consumeAMQP10(t *testing.T, name string) <-chan string {
	conn := nodes.Must(amqp10.Dial(t.Context(), "amqp://guest:guest@"+c.Hosts[2], nil))(t)
	t.Cleanup(func() { conn.Close() })
	options := &amqp10.ReceiverOptions{Credit: 1000, Filters: []amqp10.LinkFilter{amqp10.NewLinkFilter("rabbitmq:stream-offset-spec", 0, "first")}}
	receiver := nodes.Must(nodes.Must(conn.NewSession(t.Context(), nil))(t).NewReceiver(t.Context(), "/queues/"+name, options))(t)
	bodies := make(chan string, 1000)
	go func() {
		for m, err := receiver.Receive(t.Context(), nil); err == nil; m, err = receiver.Receive(t.Context(), nil) {
			bodies <- string(m.GetData())
		}
	}()
	return bodies
}

func (c cluster) consumeStream(t *testing.T, name string, offset stream.OffsetSpecification) <-chan string {
	env := nodes.Must(stream.NewEnvironment(stream.NewEnvironmentOptions().SetHost(c.Hosts[1]).SetRPCTimeout(timeout)))(t)
	t.Cleanup(func() { _ = env.Close() })
	bodies := make(chan string, 1000)
	nodes.Must(env.NewConsumer(name, func(_ stream.ConsumerContext, m *streamamqp.Message) { bodies <- string(m.GetData()) },
		stream.NewConsumerOptions().SetOffset(offset).SetCRCCheck(true)))(t)
	return bodies
}

func (c cluster) rabbitMQ(t *testing.T) {
	const name, policy = "events", "policies/%2F/history"
	setPolicy := func(definition string) {
		check(t, c.API("PUT", "guest:guest", policy, `{"pattern":"^events$","apply-to":"streams","definition":`+definition+`}`, nil))
	}
	setPolicy(`{"remote-storage":true,"local-max-age":"1s"}`)
	ch := c.channel(t)
	nodes.Must(ch.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": "stream"}))(t)
	early, late := numbered("early", 50), numbered("late", 50)
	nodes.Publish(t, ch, name, early)
	between := nextMillisecond()
	nodes.Publish(t, ch, name, late)
	c.awaitRemote(t, "amqp/q/%2F/"+name, 100)

	c.bucket.RemoveBucket()
	nodes.Publish(t, ch, name, []string{"local"})
	all := slices.Concat(early, late, []string{"local"})
	byTime := c.consumeAMQP(t, name, time.Unix(1, 0))
	version10 := c.consumeAMQP10(t, name)
	streamByOffset := c.consumeStream(t, name, stream.OffsetSpecification{}.Offset(25))
	streamByTime := c.consumeStream(t, name, stream.OffsetSpecification{}.Timestamp(between))
	expect(t, "a consumer of local messages", c.consumeAMQP(t, name, 100), all[100:])
	c.expectOutage(t, "amqp", name)

	c.heal(t)
	expect(t, "AMQP 0-9-1 by time", byTime, all)
	expect(t, "AMQP 1.0", version10, all)
	expect(t, "the stream client by offset", streamByOffset, all[25:])
	expect(t, "the stream client by time", streamByTime, all[50:])
	c.awaitRemote(t, "amqp/q/%2F/"+name, 101)

	check(t, c.API("DELETE", "guest:guest", policy, nil, nil))
	c.expectHistory(t, "amqp", name, all)
	setPolicy(`{"remote-storage":"delete"}`)
	poller.Until(t, "the history is deleted", func() bool {
		out, err := c.consume("amqp", name)
		return err == nil && !strings.Contains(out, all[0])
	})
	nodes.Publish(t, ch, name, []string{"kept"})
	expect(t, "after the deletion", c.consumeAMQP(t, name, "first"), []string{"kept"})
}
