package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/rocketclient"
)

// Payloads consist of zeros, which take no memory in an emulated volume. No client compresses them.
const (
	bulkBytes  = 64 << 10
	smallBytes = 1 << 10
	smallRate  = 100 // messages per second

	kafkaWindow = 512 // of large records, it equals the buffer of Kafka's Java client
	queueWindow = 256

	timerPrecision = 2 * time.Millisecond
	maxOverdue     = 250 * time.Millisecond
	drainTimeout   = time.Minute
)

// sendFunc starts to send the nth message, and calls done when the broker has responded.
type sendFunc func(n int64, done func(error))

// flow is a producer with a limit on its unacknowledged messages. With a rate, it is an open loop: a latency counts from
// when the message was due, also if the limit has delayed it.
type flow struct {
	send   sendFunc
	size   int
	window int
	rate   float64 // messages per second; 0 is unlimited
	count  int64   // after which it stops; 0 is unlimited
	// skipOverdue makes a flow with a rate omit the messages that are more than maxOverdue late, so that it has no backlog
	// beyond its window. A latency then counts from when the message was sent.
	skipOverdue bool
	observe     func(latency time.Duration, err error) // if set, it receives the responses, and the flow only counts them

	acked, rejected atomic.Int64
	firstError      sync.Once
	latencies       delays
	cancel          context.CancelFunc
	drained         chan struct{} // closed when it has stopped, and all responses have arrived
}

func (f *flow) start(ctx context.Context) {
	ctx, f.cancel = context.WithCancel(ctx)
	f.drained = make(chan struct{})
	go func() { // ends when the flow is stopped and drained, or its client is closed
		defer close(f.drained)
		slots, schedule := make(chan struct{}, f.window), clockOf(cmp.Or(f.rate, 1))
		for n := int64(0); f.count == 0 || n < f.count; n++ {
			if f.rate > 0 {
				schedule.await(ctx, n)
			}
			if slots <- struct{}{}; ctx.Err() != nil {
				<-slots
				break
			}
			began := time.Now()
			switch overdue := began.Sub(schedule.due(n)); {
			case f.skipOverdue && overdue > maxOverdue:
				n += int64(overdue / schedule.every)
			case f.rate > 0 && !f.skipOverdue && overdue > timerPrecision:
				began = schedule.due(n)
			}
			f.send(n, func(err error) { f.record(began, err, slots) })
		}
		for range f.window {
			slots <- struct{}{}
		}
	}()
}

// record counts a response, and frees its slot in the window.
func (f *flow) record(began time.Time, err error, slots <-chan struct{}) {
	switch {
	case f.observe != nil:
		f.observe(time.Since(began), err)
	case err != nil:
		f.firstError.Do(func() { fmt.Fprintln(os.Stderr, "  first failed message:", err) })
	default:
		f.latencies.add(time.Since(began))
	}
	if err != nil {
		f.rejected.Add(1)
		time.AfterFunc(100*time.Millisecond, func() { <-slots }) // immediate retries would use up the CPU
		return
	}
	f.acked.Add(1)
	<-slots
}

// drainFlows stops sending, and waits for the outstanding responses.
func drainFlows(ctx context.Context, flows ...*flow) error {
	for _, f := range flows {
		f.cancel()
	}
	for _, f := range flows {
		select {
		case <-f.drained:
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(drainTimeout):
			return fmt.Errorf("the broker did not respond to all messages within %v after the load", drainTimeout)
		}
	}
	return nil
}

// fill sends count messages as fast as possible with the flow's client, and waits until all are acknowledged.
func (f *flow) fill(ctx context.Context, count int) error {
	filler := &flow{send: f.send, window: f.window, count: int64(max(count, 1))}
	filler.start(ctx)
	defer filler.cancel()
	select {
	case <-filler.drained:
	case <-ctx.Done():
	}
	if acked := filler.acked.Load(); acked < filler.count {
		return errors.Join(fmt.Errorf("only %d of %d initial messages were acknowledged", acked, filler.count), ctx.Err())
	}
	return nil
}

// cloudTopic is a Kafka topic and its producer.
type cloudTopic struct {
	name       string
	partitions int
	client     *kgo.Client
}

// newKafkaClient returns a client that is closed when the run ends. Its requests are as large as the Java client's.
func (r *cloudRun) newKafkaClient(opts ...kgo.Opt) (*kgo.Client, error) {
	client, err := r.kafkaClient(append([]kgo.Opt{kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.BrokerMaxWriteBytes(mebibyte), kgo.ProduceRequestTimeout(30 * time.Second),
		kgo.MetadataMinAge(100 * time.Millisecond), kgo.FetchMaxWait(500 * time.Millisecond), kgo.UnknownTopicRetries(-1)}, opts...)...)
	if err == nil {
		r.closers = append(r.closers, client.Close)
	}
	return client, err
}

// newTopic creates a topic, and writes a record to each partition, so that all have a leader.
func (r *cloudRun) newTopic(ctx context.Context, partitions, replicas int, opts ...kgo.Opt) (t *cloudTopic, err error) {
	t = &cloudTopic{name: fresh("cloud"), partitions: partitions}
	opts = append(opts, kgo.DefaultProduceTopic(t.name), kgo.RequestTimeoutOverhead(time.Minute))
	if t.client, err = r.newKafkaClient(opts...); err != nil {
		return nil, err
	}
	admin := kadm.NewClient(t.client)
	admin.SetTimeoutMillis(120_000)
	if _, err := admin.CreateTopic(ctx, int32(partitions), int16(replicas), r.topicConfig, t.name); err != nil {
		return nil, fmt.Errorf("create topic: %w", err)
	}
	return t, t.flow(ctx, 1, 0).fill(ctx, partitions)
}

// flow returns a producer with acks=all that writes to the partitions in turn.
func (t *cloudTopic) flow(ctx context.Context, size int, rate float64) *flow {
	body, send := make([]byte, size), t.sender(ctx)
	return &flow{size: size, window: kafkaWindow, rate: rate, send: func(n int64, done func(error)) {
		send(int(n%int64(t.partitions)), body, done)
	}}
}

func (t *cloudTopic) sender(ctx context.Context) streamSender {
	return func(partition int, body []byte, done func(error)) {
		t.client.Produce(ctx, &kgo.Record{Partition: int32(partition), Value: body}, func(_ *kgo.Record, err error) { done(err) })
	}
}

// newSmallClient returns a light producer with its own connections, and a topic with a replica on each node.
func (r *cloudRun) newSmallClient(ctx context.Context) (*flow, error) {
	t, err := r.newTopic(ctx, 3, r.row.nodes)
	if err != nil {
		return nil, err
	}
	return t.flow(ctx, smallBytes, smallRate), nil
}

// newChannel returns a channel on a new connection to node 1, which is closed when the run ends.
func (r *cloudRun) newChannel() (*amqp.Channel, error) {
	conn, ch, err := r.dial(0)
	if err == nil { // a broker with a memory alarm does not respond to the request to close
		r.closers = append(r.closers, func() { _ = conn.CloseDeadline(time.Now().Add(time.Second)) })
	}
	return ch, err
}

func declareDurable(ch *amqp.Channel, kind string) (string, error) {
	queue, err := ch.QueueDeclare(fresh(kind), true, false, false, false, amqp.Table{"x-queue-type": kind})
	return queue.Name, err
}

// newQueueFlow declares a queue, and returns its name and a publisher of persistent messages with confirms.
func (r *cloudRun) newQueueFlow(kind string, size int) (string, *flow, error) {
	ch, err := r.newChannel()
	if err != nil {
		return "", nil, err
	}
	queue, err := declareDurable(ch, kind)
	body := make([]byte, size)
	return queue, &flow{size: size, window: queueWindow, send: func(_ int64, done func(error)) {
		publishPersistent(ch, queue, body, done)
	}}, errors.Join(err, ch.Confirm(false))
}

// publishPersistent publishes a message, and calls done with the result of its confirm.
func publishPersistent(ch *amqp.Channel, queue string, body []byte, done func(error)) {
	confirmation, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body})
	if err != nil {
		done(err)
		return
	}
	go func() { // ends with the confirm or the connection
		if confirmation.Wait() {
			done(nil)
		} else {
			done(errors.New("message was rejected, or the connection was closed"))
		}
	}()
}

// newRocketFlow creates a topic, and returns a producer of large messages.
func (r *cloudRun) newRocketFlow(ctx context.Context, rate float64) (*flow, error) {
	send, err := r.newRocketSender(ctx, rocketQueues, 1)
	body := make([]byte, bulkBytes)
	return &flow{size: bulkBytes, window: rocketThreads, rate: rate, send: func(n int64, done func(error)) {
		send(int(n%rocketQueues), body, done)
	}}, err
}

// newRocketSender creates a topic. Its sender has rocketThreads on each connection, and does not retry if the broker is busy.
func (r *cloudRun) newRocketSender(ctx context.Context, queues, connections int) (streamSender, error) {
	setup, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	t, err := rocketTopicWith(setup, r.cluster, queues)
	if err != nil {
		return nil, err
	}
	idle := make(chan *rocketclient.Caller, connections*rocketThreads)
	for range connections {
		conn, err := dialRocket(t.at, rocketThreads)
		if err != nil {
			return nil, err
		}
		r.closers = append(r.closers, conn.Close)
		for _, caller := range conn.Callers {
			idle <- caller
		}
	}
	var sent atomic.Int64
	return func(queue int, body []byte, done func(error)) {
		caller, n := <-idle, sent.Add(1)
		go func() { // ends with the response or the connection
			_, err := caller.Callf(rocketclient.SendMessageV2, body, sendFields,
				t.name, queue, time.Now().UnixMilli(), caller.ID, n, false, t.broker)
			idle <- caller
			done(err)
		}()
	}, nil
}
