package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"

	amqp10 "github.com/Azure/go-amqp"
	streamamqp "github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/message"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/protocol/rocketmq/proxy/v2"
)

// inSteps returns a round that calls each step once for every message of a burst, before it starts the next step.
func inSteps(burst int, steps ...func(ctx context.Context, i int) error) round {
	return func(ctx context.Context) (int, error) {
		for _, step := range steps {
			for i := range burst {
				if err := step(ctx, i); err != nil {
					return 0, err
				}
			}
		}
		return burst, nil
	}
}

// classicQueue declares a durable queue that is deleted after the measurement.
func (f *featureRun) classicQueue(ctx context.Context) (name string, err error) {
	_, err = withAMQP(func(_ context.Context, a *amqpClient) round {
		name = a.queue(fresh("classic"), "classic", nil)
		return nil
	})(ctx, f)
	return name, err
}

func connectAMQP10(ctx context.Context, f *featureRun, body []byte, burst int) (round, error) {
	queue, err := f.classicQueue(ctx)
	if err != nil {
		return nil, err
	}
	var l load
	sender, receiver, err := attachLinks(ctx, f.cluster, &l, "/queues/"+queue)
	f.cleanup(l.close)
	m, receipts := durableAMQP10Message(body), make([]amqp10.SendReceipt, burst)
	send := func(ctx context.Context, i int) (err error) {
		receipts[i], err = sender.SendWithReceipt(ctx, m, nil)
		return err
	}
	receive := func(ctx context.Context, _ int) error {
		m, err := receiver.Receive(ctx, nil)
		if err != nil {
			return err
		}
		return errors.Join(checkSize(m.GetData(), body), receiver.AcceptMessage(ctx, m))
	}
	confirm := func(ctx context.Context, i int) error { return awaitReceipt(ctx, receipts[i]) }
	return inSteps(burst, send, receive, confirm), err
}

func connectStream(_ context.Context, f *featureRun, body []byte, burst int) (round, error) {
	l := &load{close: func() {}}
	s, err := newStreamClient(f.cluster, l)
	f.cleanup(l.close)
	if err != nil {
		return nil, err
	}
	f.cleanup(func() { s.env.DeleteStream(s.name) })
	done := make(results, 2*burst)
	consumer, err := s.consume(func(m *streamamqp.Message) { done.put(checkSize(m.GetData(), body)) })
	if err != nil {
		return nil, err
	}
	f.cleanup(func() { consumer.Close() })
	producer, err := s.env.NewProducer(s.name, nil)
	if err != nil {
		return nil, err
	}
	f.cleanup(func() { producer.Close() })
	confirms, batch := producer.NotifyPublishConfirmation(), make([]message.StreamMessage, burst)
	go func() { // ends when the producer closes
		for statuses := range confirms {
			for _, status := range statuses {
				done.confirm(status.IsConfirmed())
			}
		}
	}()
	return func(ctx context.Context) (int, error) {
		for i := range batch {
			batch[i] = streamamqp.NewMessage(body)
		}
		if err := producer.BatchSend(batch); err != nil {
			return 0, err
		}
		return burst, done.await(ctx, cap(done))
	}, nil
}

// connectMQTT uses QoS 1 and clean sessions.
func connectMQTT(ctx context.Context, f *featureRun, body []byte, burst int) (round, error) {
	p := &mqttPair{id: fresh("mqtt"), topic: fresh("topic"), from: f.mqtt[0], to: f.mqtt[0], qos: 1}
	f.cleanup(p.close)
	if err := p.connect(ctx, true); err != nil {
		return nil, err
	}
	p.subscriber.in = bufio.NewReaderSize(p.subscriber, burst*(len(body)+headerRoom)) // nothing is buffered yet
	var packet []byte
	send := func(_ context.Context, i int) error {
		packet = (&wire.Publish{Topic: p.topic, QoS: 1, PacketID: uint16(i + 1), Payload: body}).Append(wire.V311, packet[:0])
		_, err := p.publisher.Write(packet)
		return err
	}
	receive := func(context.Context, int) error {
		m, err := p.subscriber.receiveMessage()
		if err != nil {
			return err
		}
		return checkSize(m.Payload, body)
	}
	confirm := func(context.Context, int) error {
		_, _, err := p.publisher.receive(wire.TypePuback)
		return err
	}
	return inSteps(burst, send, receive, confirm), nil
}

func connectKafka(ctx context.Context, f *featureRun, body []byte, burst int) (round, error) {
	producer, topic, err := kafkaTopic(ctx, f.cluster, mebibyteBatch())
	if err != nil {
		return nil, err
	}
	f.cleanup(producer.Close)
	consumer, err := f.kafkaConsumer(topic)
	return func(ctx context.Context) (int, error) {
		if err := produceRecords(ctx, producer, burst, func(int) *kgo.Record { return &kgo.Record{Value: body} }); err != nil {
			return 0, err
		}
		return burst, consumeRecords(ctx, consumer, burst, func(r *kgo.Record) error { return checkSize(r.Value, body) })
	}, err
}

// connectRocket sends the messages of a burst concurrently, and then pulls them.
func connectRocket(ctx context.Context, f *featureRun, body []byte, burst int) (round, error) {
	q, err := f.newRocketQueue(ctx)
	if err != nil {
		return nil, err
	}
	q.group = fresh("group") // a group has the same subscriptions on all its connections
	var offset int64
	return func(ctx context.Context) (_ int, err error) {
		var senders errgroup.Group
		for _, by := range q.conn.Callers[:burst] {
			senders.Go(func() error { return q.send(by, int(offset)*rocketQueues+q.id, body) })
		}
		if err := senders.Wait(); err != nil {
			return 0, err
		}
		offset, err = q.consume(ctx, offset, burst, func(received, _ []byte) error { return checkSize(received, body) })
		return burst, err
	}, q.subscribe(q.conn.Callers[0])
}

// connectGRPC sends the messages of a burst concurrently to a push consumer.
func connectGRPC(ctx context.Context, f *featureRun, body []byte, burst int) (round, error) {
	t, err := rocketTopic(ctx, f.cluster)
	if err != nil {
		return nil, err
	}
	p := &calling{group: fresh("group")}
	if p.in, err = produce(ctx, f.cluster, t.name); err != nil {
		return nil, err
	}
	f.cleanup(p.in.close)
	if p.out, err = consume(ctx, f.cluster, t.name, p.group, v2.ClientType_PUSH_CONSUMER); err != nil {
		return nil, err
	}
	f.cleanup(p.out.close)
	queues, err := p.receivers(ctx, v2.ClientType_PUSH_CONSUMER)
	done := make(results, 2*burst)
	acknowledge := func(m *v2.Message) {
		err := retryCall(func() error { return p.out.ack(p.group, m) })
		if len(m.Body) > 1 { // not the message that rocketTopic sent
			done.put(errors.Join(err, checkSize(m.Body, body)))
		}
	}
	for _, from := range queues {
		go func() { // ends when the consumer closes
			var err error
			for err == nil {
				err = p.out.receive(p.group, from, true, func(m *v2.Message) { go acknowledge(m) })
			}
			done.put(fmt.Errorf("receive: %w", err))
		}()
	}
	var sent int64
	return func(ctx context.Context) (int, error) {
		for range burst {
			sent++
			go func(n int64) { done.put(retryCall(func() error { return p.in.send(n, body) })) }(sent)
		}
		return burst, done.await(ctx, cap(done))
	}, err
}
