package drill

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/drill/mqttclient"
	"trine/internal/rocketclient"
)

const (
	ticksName = "ticks" // of the exchange and the MQTT topic, and the prefix of queues, topics and groups

	// ordinaryTimeout covers a library's wait for a connection, a response or a heartbeat, and TCP's longest backoff
	// after a fault of a soak test.
	ordinaryTimeout = 30 * time.Second
	kafkaSession    = 45 * time.Second // franz-go's default

	// rocketHeartbeatInterval is shorter than the 30 s of Apache's clients, which would only prolong each check.
	rocketHeartbeatInterval = time.Second
)

var errCanceled = errors.New("basic.cancel")

// amqpSubscription is the queue of an ordinary AMQP client.
type amqpSubscription struct {
	kind      string // in the queue's name
	queueType string
	durable   bool
	exclusive bool // the broker names the queue
	// remote is a classic queue on the next node. RabbitMQ cancels its consumers when that node fails, so the client
	// treats basic.cancel like the end of its connection.
	remote bool
}

func (o *ordinaryClients) startAMQP(context.Context) error {
	publisher, size := &amqpLoad{p: o.p}, o.p.topology.size()
	c, ch, err := (&amqpLoad{p: o.p, defaults: true}).dial(1)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := ch.ExchangeDeclare(ticksName, "fanout", true, false, false, false, nil); err != nil {
		return err
	}
	for _, s := range []amqpSubscription{
		{kind: "exclusive", queueType: "classic", exclusive: true},
		{kind: "transient", queueType: "classic"},
		{kind: "classic", queueType: "classic", durable: true},
		{kind: "remote-classic", queueType: "classic", durable: true, remote: true},
		{kind: "quorum", queueType: "quorum", durable: true},
	} {
		for node := 1; s.remote && node <= size; node++ {
			if err := declareQueues(o.p, node%size+1, amqp.Table{"x-queue-type": s.queueType}, s.queue(node)); err != nil {
				return err
			}
		}
		o.add(clientKind{name: "amqp-" + s.kind, timeouts: ordinaryTimeout, pinned: s.queueType == "classic" && !s.exclusive,
			run: func(ctx context.Context, c *ordinaryClient, node int) error { return s.consume(ctx, o.p, c, node) }}, size)
	}
	o.onClose(background(func(ctx context.Context) {
		publisher.each(ctx, func(ctx context.Context, ch *amqp.Channel) (err error) {
			for ; err == nil && ctx.Err() == nil; sleep(ctx, time.Second/tickRate) {
				err = ch.Publish(ticksName, "", false, false, amqp.Publishing{Body: newTick()})
			}
			return err
		})
	}))
	return nil
}

func (s amqpSubscription) queue(home int) string {
	if s.exclusive {
		return ""
	}
	return fmt.Sprintf("%s-%s-%d", ticksName, s.kind, home)
}

func (s amqpSubscription) consume(ctx context.Context, p *plan, c *ordinaryClient, node int) error {
	conn, ch, err := (&amqpLoad{p: p, defaults: true}).dial(node)
	if err != nil {
		return err
	}
	closeConn := func() { conn.CloseDeadline(time.Now().Add(requestMax)) }
	defer closeConn()
	defer context.AfterFunc(ctx, closeConn)()
	closed, channelClosed := conn.NotifyClose(make(chan *amqp.Error, 1)), ch.NotifyClose(make(chan *amqp.Error, 1))
	q, err := ch.QueueDeclare(s.queue(c.home), s.durable, false, s.exclusive, false, amqp.Table{"x-queue-type": s.queueType})
	if err == nil {
		err = ch.QueueBind(q.Name, "", ticksName, false, nil)
	}
	if err != nil {
		return err
	}
	deliveries, err := ch.Consume(q.Name, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	c.connected(node)
	for d := range deliveries {
		c.received(d.Body)
		_ = d.Ack(false) // after an error, the deliveries end
	}
	if err = errCanceled; ch.IsClosed() {
		err = fmt.Errorf("channel closed: %v", <-channelClosed)
	}
	if s.remote {
		return err
	}
	c.note(err)
	return fmt.Errorf("connection closed: %v", <-closed)
}

func (o *ordinaryClients) startMQTT(context.Context) error {
	for qos := range byte(2) { // the broker delivers the two on different paths
		name := fmt.Sprint("mqtt-qos", qos)
		o.add(clientKind{name: name, timeouts: 2 * ordinaryTimeout, run: func(ctx context.Context, c *ordinaryClient, node int) error {
			s := &mqttclient.Session{ID: fmt.Sprintf("%s-%s-%d", ticksName, name, c.home),
				Receive: func(m mqttclient.Message) { c.received(m.Payload) }}
			connecting, cancel := context.WithTimeout(ctx, ordinaryTimeout)
			defer cancel()
			conn, err := s.Connect(connecting, o.p.cluster.Address(node, MQTT))
			if err != nil {
				return err
			}
			defer conn.Close()
			if err := conn.Subscribe(connecting, ticksName, qos); err != nil {
				return err
			}
			c.connected(node)
			return conn.Wait(ctx)
		}}, o.p.topology.size())
	}
	load := &mqttLoad{p: o.p}
	publisher := load.newSession("publisher")
	load.keepConnected(publisher)
	o.onClose(load.close)
	o.publishTicks(func(context.Context) {
		if publisher.State().Publishing < tickRate {
			publisher.Publish(mqttclient.Message{Topic: ticksName, Payload: newTick(), QoS: 1}, func(error) {})
		}
	})
	return nil
}

func (o *ordinaryClients) publishTicks(publish func(context.Context)) {
	o.onClose(background(func(ctx context.Context) { paced(ctx, tickRate, func() { publish(ctx) }) }))
}

// startKafka adds a group with as many partitions as members, so that each member must receive ticks.
func (o *ordinaryClients) startKafka(ctx context.Context) error {
	topics, producer := []string{ticksName + "-1", ticksName + "-2"}, &kafkaLoad{p: o.p, idempotent: true}
	if err := producer.startProducer(); err != nil {
		return err
	}
	o.onClose(producer.close)
	for i, topic := range topics {
		if err := producer.create(ctx, topic, i+1); err != nil {
			return err
		}
	}
	o.publishTicks(func(ctx context.Context) {
		for _, topic := range topics {
			producer.c.TryProduce(ctx, &kgo.Record{Topic: topic, Value: newTick()}, nil)
		}
	})
	options := append((&kafkaLoad{p: o.p, defaults: true}).options(), kgo.ConsumerGroup(ticksName), kgo.ConsumeTopics(topics...))
	o.add(clientKind{name: "kafka-member", timeouts: kafkaSession + ordinaryTimeout, run: func(ctx context.Context, c *ordinaryClient, node int) error {
		member, err := kgo.NewClient(options...)
		if err != nil {
			return err
		}
		defer member.Close()
		for c.connected(node); ctx.Err() == nil; { // the library chooses the nodes, and reconnects
			fetches := member.PollFetches(ctx)
			fetches.EachError(func(_ string, _ int32, err error) { c.note(err) })
			fetches.EachRecord(func(r *kgo.Record) { c.received(r.Value) })
		}
		return nil
	}}, len(topics))
	return nil
}

// startRocketMQ adds the members of a group. A member makes progress while its broker lists it, because it otherwise
// assigns itself no queues. Like Apache's clients, it always sends the same heartbeat.
func (o *ordinaryClients) startRocketMQ(ctx context.Context) error {
	const topic = ticksName + "-rocket"
	if err := createTopic(ctx, o.p.cluster.Address(1, Broker), topic); err != nil {
		return err
	}
	o.add(clientKind{name: "rocket-member", timeouts: ordinaryTimeout, pinned: true, run: func(ctx context.Context, c *ordinaryClient, node int) error {
		conn, err := rocketclient.Dial(ctx, o.p.cluster.Address(node, Broker), 1)
		if err != nil {
			return err
		}
		defer conn.Close()
		id, group := fmt.Sprint("soak@", c.home), ticksName+"-rocket-group"
		for c.connected(node); ; sleep(ctx, rocketHeartbeatInterval) {
			asked := newTick()
			response, err := conn.Callers[0].Call(rocketclient.Heartbeat, nil, rocketclient.ConsumerHeartbeat(id, group, topic))
			if err == nil {
				response, err = conn.Callers[0].Call(rocketclient.GetConsumerList, rocketclient.Fields{"consumerGroup": group}, nil)
			}
			switch {
			case err != nil && response.Code == 0: // no response
				return err
			case err != nil:
				c.note(err)
			case bytes.Contains(response.Body, fmt.Appendf(nil, "%q", id)):
				c.received(asked)
			default:
				c.note("not a member: " + string(response.Body))
			}
		}
	}}, o.p.topology.size())
	return nil
}
