package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	probeRate    = 250 // messages per second
	probeTimeout = time.Minute
)

// probe publishes numbered messages at a fixed rate and consumes them. It records the latency of each, from when it
// was due, so a stall counts for every message that it delays.
type probe struct {
	*load
	name  string
	clock clock

	mu       sync.Mutex
	received []time.Duration // by number; 0 until the message has arrived
}

type probes []*probe

// startProbes starts a quorum queue's probe and a Kafka topic's, if the broker has them. Node 1 serves and leads both.
// The caller ends them, also after an error.
func (c *cluster) startProbes(ctx context.Context, rate float64) (all probes, err error) {
	for _, kind := range []struct {
		name, peer string
		start      func(p *probe, ctx context.Context, c *cluster, rate float64) error
	}{{"queue", "rabbitmq", (*probe).startQueue}, {"topic", "kafka", (*probe).startTopic}} {
		if err == nil && (c.trine || c.row.peer == kind.peer) {
			l, running := newLoad(ctx)
			all = append(all, &probe{load: l, name: kind.name})
			err = kind.start(all[len(all)-1], running, c, rate)
		}
	}
	return all, err
}

func (all probes) end() {
	for _, p := range all {
		p.end()
	}
}

func (p *probe) startQueue(ctx context.Context, c *cluster, rate float64) error {
	in, publisher, err := c.dial(0)
	if err != nil {
		return err
	}
	out, consumer, err := c.dial(0)
	if err != nil {
		in.Close()
		return err
	}
	p.close = func() { in.Close(); out.Close() }
	queue := fresh("probe")
	_, err = publisher.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
	if err = errors.Join(err, publisher.Confirm(false), consumer.Qos(amqpPrefetch, 0, false)); err != nil {
		return err
	}
	deliveries, err := consumer.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	p.publish(ctx, rate, amqpBytes, func(body []byte) error {
		return publisher.Publish("", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body})
	})
	p.wait.Go(func() { // ends when the connection closes
		for d := range deliveries {
			p.arrived(d.Body)
			p.fail(d.Ack(false))
		}
		p.fail(errors.New("consumer was canceled"))
	})
	return nil
}

func (p *probe) startTopic(ctx context.Context, c *cluster, rate float64) error {
	topic := fresh("probe")
	client, err := c.createPartition(ctx, topic, nil, []int32{1, 2, 3}, kgo.ProducerLinger(0), kgo.FetchMaxWait(500*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))
	if err != nil {
		return err
	}
	p.close = client.Close
	client.AddConsumePartitions(fromStart(topic))
	p.publish(ctx, rate, kafkaBytes, func(body []byte) error {
		client.Produce(ctx, &kgo.Record{Value: body}, func(_ *kgo.Record, err error) { p.fail(err) })
		return nil
	})
	p.repeat(ctx, func(ctx context.Context) error {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { p.arrived(r.Value) })
		return nil
	})
	return nil
}

// publish starts the clock, and sends each message when it is due.
func (p *probe) publish(ctx context.Context, rate float64, size int, send func(body []byte) error) {
	p.clock = clockOf(rate)
	p.wait.Go(func() {
		for n := int64(0); p.err() == nil && p.clock.await(ctx, n); n++ {
			body := make([]byte, size)
			binary.BigEndian.PutUint64(body, uint64(n))
			p.fail(send(body))
		}
	})
}

// arrived records the first delivery of a message.
func (p *probe) arrived(body []byte) {
	n := int(binary.BigEndian.Uint64(body))
	latency := max(time.Since(p.clock.due(int64(n))), 1)
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.received) <= n {
		p.received = append(p.received, 0)
	}
	if p.received[n] == 0 {
		p.received[n] = latency
	}
}

// latencies waits for all messages that were due in a period, and returns their latencies.
func (p *probe) latencies(ctx context.Context, from, to time.Time) (*delays, error) {
	first, end := int(from.Sub(p.clock.start)/p.clock.every), int(to.Sub(p.clock.start)/p.clock.every)
	var period []time.Duration
	err := waitFor(ctx, probeTimeout, 20*time.Millisecond, func(context.Context) (bool, error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if len(p.received) < end || slices.Contains(p.received[first:end], 0) {
			return false, p.err()
		}
		period = slices.Clone(p.received[first:end])
		return true, nil
	})
	if err != nil {
		return nil, fmt.Errorf("wait for the messages of the %s probe: %w", p.name, err)
	}
	all := &delays{}
	for _, latency := range period {
		all.add(latency)
	}
	return all, nil
}

// waitFor calls done at an interval until it returns true or an error, or the timeout has passed.
func waitFor(ctx context.Context, timeout, interval time.Duration, done func(context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		if ok, err := done(ctx); ok || err != nil {
			return err
		}
		if err := pause(ctx, interval); err != nil {
			return err
		}
	}
}
