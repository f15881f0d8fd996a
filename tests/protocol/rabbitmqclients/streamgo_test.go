//go:build full

package rabbitmqclients

import (
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"trine/tests/support/nodes"

	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/ha"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/message"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"
)

// streamGo has the scenarios of RabbitMQ's stream client for Go.
type streamGo struct{ vhost }

func testStreamGo(t *testing.T, v vhost) {
	c := streamGo{v}
	scenarios{
		"management":      c.management,
		"deduplication":   c.deduplication,
		"compression":     c.compression,
		"offset-tracking": c.offsetTracking,
		"filter":          c.filter,
		"single-active":   c.singleActive,
		"super-stream":    c.superStream,
		"amqp-1.0":        c.amqp10,
		"recovery":        c.recovery,
		"tls":             c.tls,
	}.run(t)
}

func (c streamGo) options(node int) *stream.EnvironmentOptions {
	return stream.NewEnvironmentOptions().SetHost(c.host(node)).SetVHost(c.name).SetRPCTimeout(timeout)
}

func newEnvironment(t *testing.T, options *stream.EnvironmentOptions) *stream.Environment {
	env := nodes.Must(stream.NewEnvironment(options))(t)
	t.Cleanup(func() { _ = env.Close() })
	return env
}

func (c streamGo) connect(t *testing.T, node int) *stream.Environment {
	return newEnvironment(t, c.options(node))
}

func (c streamGo) create(t *testing.T, name string) *stream.Environment {
	env := c.connect(t, 0)
	check(t, env.DeclareStream(name, nil))
	return env
}

func streamMessages(bodies ...string) (messages []message.StreamMessage) {
	for _, body := range bodies {
		messages = append(messages, amqp.NewMessage([]byte(body)))
	}
	return messages
}

func streamBody(m message.StreamMessage) string { return string(m.GetData()[0]) }

// sendBatch sends messages with a new producer, and waits until all of them are confirmed.
func sendBatch(t *testing.T, env *stream.Environment, name string, options *stream.ProducerOptions, messages []message.StreamMessage) {
	t.Helper()
	producer := nodes.Must(env.NewProducer(name, options.SetConfirmationTimeOut(timeout)))(t)
	confirmations := producer.NotifyPublishConfirmation()
	check(t, producer.BatchSend(messages))
	for confirmed := 0; confirmed < len(messages); {
		for _, status := range take(t, confirmations, 1)[0] {
			check(t, status.GetError())
			confirmed++
		}
	}
	check(t, producer.Close())
}

func sendBodies(t *testing.T, env *stream.Environment, name string, bodies ...string) {
	t.Helper()
	sendBatch(t, env, name, stream.NewProducerOptions(), streamMessages(bodies...))
}

func fromFirst() *stream.ConsumerOptions {
	return stream.NewConsumerOptions().SetOffset(stream.OffsetSpecification{}.First()).SetCRCCheck(true)
}

// collect returns a handler, and the bodies that it receives.
func collect() (stream.MessagesHandler, <-chan string) {
	bodies := make(chan string, 1000)
	return func(_ stream.ConsumerContext, m *amqp.Message) { bodies <- string(m.GetData()) }, bodies
}

func subscribe(t *testing.T, env *stream.Environment, name string, options *stream.ConsumerOptions) (*stream.Consumer, <-chan string) {
	handler, bodies := collect()
	return nodes.Must(env.NewConsumer(name, handler, options))(t), bodies
}

func read(t *testing.T, env *stream.Environment, name string, options *stream.ConsumerOptions, count int) []string {
	t.Helper()
	_, bodies := subscribe(t, env, name, options)
	return take(t, bodies, count)
}

func (c streamGo) management(t *testing.T, name string) {
	env := c.create(t, name)
	if err := env.DeclareStream(name, stream.NewStreamOptions().SetMaxAge(time.Hour)); !errors.Is(err, stream.PreconditionFailed) {
		t.Errorf("declaring the stream with other arguments: got %v", err)
	}
	other := c.connect(t, 1)
	awaitValue(t, len(c.hosts)-1, func() int { return len(nodes.Must(other.StreamMetaData(name))(t).Replicas) })
	sendBodies(t, other, name, "body")
	equal(t, 0, nodes.Must(nodes.Must(other.StreamStats(name))(t).FirstOffset())(t))
	check(t, other.DeleteStream(name))
	awaitValue(t, false, func() bool { return nodes.Must(env.StreamExists(name))(t) })
}

func (c streamGo) deduplication(t *testing.T, name string) {
	env := c.create(t, name)
	for node, bodies := range [][]string{numbers(1, 100), numbers(50, 150)} {
		messages := streamMessages(bodies...)
		for _, m := range messages {
			m.SetPublishingId(nodes.Must(strconv.ParseInt(streamBody(m), 10, 64))(t))
		}
		sendBatch(t, c.connect(t, node), name, stream.NewProducerOptions().SetProducerName("orders"), messages)
	}
	equal(t, 149, nodes.Must(env.QuerySequence("orders", name))(t))
	equal(t, numbers(1, 150), read(t, env, name, fromFirst(), 149))
}

func (c streamGo) compression(t *testing.T, name string) {
	env := c.create(t, name)
	var codecs stream.Compression
	for i, codec := range []stream.Compression{codecs.None(), codecs.Gzip(), codecs.Snappy(), codecs.Lz4(), codecs.Zstd()} {
		options := stream.NewProducerOptions().SetSubEntrySize(30).SetCompression(codec)
		sendBatch(t, env, name, options, streamMessages(numbers(100*i, 100*i+100)...))
	}
	equal(t, numbers(0, 500), read(t, env, name, fromFirst(), 500))
}

func (c streamGo) offsetTracking(t *testing.T, name string) {
	env, other := c.create(t, name), c.connect(t, 1)
	sendBodies(t, env, name, numbers(0, 100)...)
	if _, err := other.QueryOffset("billing", name); !errors.Is(err, stream.OffsetNotFoundError) {
		t.Errorf("querying an offset that was not stored: got %v", err)
	}
	consumer, _ := subscribe(t, env, name, fromFirst().SetConsumerName("billing"))
	check(t, consumer.StoreCustomOffset(41))
	awaitValue(t, 41, func() int64 {
		offset, _ := other.QueryOffset("billing", name)
		return offset
	})
	equal(t, numbers(42, 100), read(t, other, name, fromFirst().SetOffset(stream.OffsetSpecification{}.Offset(42)), 58))
}

// filter has a consumer that accepts everything that arrives, so the broker must do the filtering.
func (c streamGo) filter(t *testing.T, name string) {
	env := c.create(t, name)
	for _, color := range []string{"red", "blue", "green", "red"} {
		sendBatch(t, env, name, stream.NewProducerOptions().SetFilter(stream.NewProducerFilter(streamBody)), streamMessages(color))
	}
	filter := stream.NewConsumerFilter([]string{"red"}, false, func(*amqp.Message) bool { return true })
	equal(t, []string{"red", "red"}, read(t, env, name, fromFirst().SetFilter(filter), 2))
}

func (c streamGo) singleActive(t *testing.T, name string) {
	env := c.create(t, name)
	member := func(offset int64) *stream.ConsumerOptions {
		return fromFirst().SetConsumerName("group").SetSingleActiveConsumer(stream.NewSingleActiveConsumer(
			func(string, bool) stream.OffsetSpecification { return stream.OffsetSpecification{}.Offset(offset) }))
	}
	active, first := subscribe(t, env, name, member(0))
	sendBodies(t, env, name, "0")
	equal(t, []string{"0"}, take(t, first, 1)) // Until then, a member on another node could still become the oldest.
	_, second := subscribe(t, c.connect(t, 1), name, member(7))
	sendBodies(t, env, name, numbers(1, 10)...)
	equal(t, numbers(1, 10), take(t, first, 9))
	equal(t, 0, len(second))
	check(t, active.Close())
	equal(t, numbers(7, 10), take(t, second, 3))
}

func (c streamGo) superStream(t *testing.T, name string) {
	env := c.connect(t, 0)
	check(t, env.DeclareSuperStream(name, stream.NewPartitionsOptions(3)))
	other := c.connect(t, 1)
	equal(t, []string{name + "-0", name + "-1", name + "-2"}, nodes.Must(other.QueryPartitions(name))(t))
	equal(t, []string{name + "-1"}, nodes.Must(other.QueryRoute(name, "1"))(t))
	producer := nodes.Must(env.NewSuperStreamProducer(name, stream.NewSuperStreamProducerOptions(stream.NewHashRoutingStrategy(streamBody))))(t)
	for _, m := range streamMessages(numbers(10, 100)...) {
		check(t, producer.Send(m))
	}
	handler, bodies := collect()
	consumer := nodes.Must(other.NewSuperStreamConsumer(name, handler,
		stream.NewSuperStreamConsumerOptions().SetOffset(stream.OffsetSpecification{}.First())))(t)
	equal(t, numbers(10, 100), slices.Sorted(slices.Values(take(t, bodies, 90))))
	check(t, errors.Join(consumer.Close(), producer.Close(), env.DeleteSuperStream(name)))
}

// amqp10 checks that the clients of both protocols read each other's messages.
func (c streamGo) amqp10(t *testing.T, name string) {
	env, other := c.create(t, name), goAMQP(c)
	receiver := other.receiver(t, "/queues/"+name, nil)
	sendBodies(t, env, name, "from the stream protocol")
	other.send(t, "/queues/"+name, nil, "from AMQP 1.0")
	want := []string{"from the stream protocol", "from AMQP 1.0"}
	equal(t, want, read(t, env, name, fromFirst(), 2))
	equal(t, want, acceptBodies(t, receiver, 2))
}

func (c streamGo) recovery(t *testing.T, name string) {
	writer := c.create(t, name)
	handler, bodies := collect()
	consumer := nodes.Must(ha.NewReliableConsumer(newEnvironment(t, c.options(1).SetUser(c.name)), name, fromFirst(), handler))(t)
	defer consumer.Close()
	sendBodies(t, writer, name, "before")
	equal(t, []string{"before"}, take(t, bodies, 1))
	check(t, c.closeConnections(2)) // for metadata and the consumer
	sendBodies(t, writer, name, "after")
	// The client subscribes again at the last offset that it has dispatched, so it may repeat that message.
	for body := "before"; body != "after"; body = take(t, bodies, 1)[0] {
		equal(t, "before", body)
	}
}

func (c streamGo) tls(t *testing.T, name string) {
	config := c.tlsConfig(t)
	config.ServerName = c.host(1)
	env := newEnvironment(t, c.options(1).SetPort(5551).IsTLS(true).SetTLSConfig(config))
	check(t, env.DeclareStream(name, nil))
	sendBodies(t, env, name, numbers(0, 10)...)
	equal(t, numbers(0, 10), read(t, env, name, fromFirst(), 10))
}
