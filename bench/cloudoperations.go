package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	queuedMessages  = 10_000 // for the operations that consume a backlog
	maxDeclarations = 200
)

// operation is a request that a client repeats, each time after the previous one has completed.
type operation struct {
	name  string
	limit int // on the repetitions in the warm-up, and again in the measurement; 0 is unlimited
	do    func() error
}

// repeat runs the operation for a duration, or until its limit.
func (o operation) repeat(ctx context.Context, duration time.Duration) (*delays, error) {
	latencies, end := &delays{}, time.Now().Add(duration)
	for n := 0; n == 0 || n != o.limit && time.Now().Before(end); n++ {
		began := time.Now()
		if err := errors.Join(o.do(), ctx.Err()); err != nil {
			return nil, fmt.Errorf("%s: %w", o.name, err)
		}
		latencies.add(time.Since(began))
	}
	return latencies, nil
}

// measureOperations divides the warm-up time and the span equally among the operations.
func (r *cloudRun) measureOperations(ctx context.Context, operations []operation) error {
	warm, share := r.o.warm, time.Duration(len(operations))
	if !r.trine {
		warm = r.o.warmPeer
	}
	for _, o := range operations {
		r.rig.SetLimited(false)
		if _, err := o.repeat(ctx, warm/share); err != nil {
			return err
		}
		if err := r.applyLimits(); err != nil {
			return err
		}
		recordCPU := r.watchCPU()
		began, before := time.Now(), r.rig.Usage()
		latencies, err := o.repeat(ctx, r.o.span/share)
		if err != nil {
			return err
		}
		usage, count := r.rig.Usage().Since(before), float64(latencies.count())
		f := figures{}
		recordCPU(f)
		f.setRates(count, smallBytes, usage, time.Since(began))
		f.setCosts(count, smallBytes, usage)
		f.setLatency(figureP50, figureP99, latencies)
		for _, perByte := range []string{figureThroughput, figureWrittenPerByte, figureReadPerByte} {
			delete(f, perByte) // not all operations have a payload
		}
		r.operations = append(r.operations, operationFigures{o.name, f})
	}
	return nil
}

// quorumClient has a quorum queue of its own, a publisher, and a consumer on another connection.
type quorumClient struct {
	queue      string
	publisher  *flow
	consumer   *amqp.Channel
	deliveries <-chan amqp.Delivery
}

// newQuorumClient fills the queue with a backlog. Unless prefetch is 0, it also subscribes.
func (r *cloudRun) newQuorumClient(ctx context.Context, backlog, prefetch int) (q quorumClient, err error) {
	if q.queue, q.publisher, err = r.newQueueFlow("quorum", smallBytes); err != nil {
		return q, err
	}
	if q.consumer, err = r.newChannel(); err == nil && backlog > 0 {
		err = q.publisher.fill(ctx, backlog)
	}
	if err != nil || prefetch == 0 {
		return q, err
	}
	if err := q.consumer.Qos(prefetch, 0, false); err != nil {
		return q, err
	}
	q.deliveries, err = q.consumer.Consume(q.queue, "", false, false, false, false, nil)
	return q, err
}

func (q quorumClient) receive(ctx context.Context) error {
	select {
	case delivery, open := <-q.deliveries:
		if !open {
			return errors.New("consumer was canceled")
		}
		return delivery.Ack(false)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (q quorumClient) get() error {
	delivery, found, err := q.consumer.Get(q.queue, false)
	if !found {
		return errors.Join(errors.New("basic.get returned no message"), err)
	}
	return delivery.Ack(false)
}

// sendOne sends a message with the flow's client, and waits for the response.
func (f *flow) sendOne(ctx context.Context) error {
	result := make(chan error, 1)
	f.send(0, func(err error) { result <- err })
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func quorumOperations(ctx context.Context, r *cloudRun) error {
	confirmed, confirmedErr := r.newQuorumClient(ctx, 0, 0)
	live, liveErr := r.newQuorumClient(ctx, 0, amqpPrefetch)
	prefetched, prefetchedErr := r.newQuorumClient(ctx, queuedMessages, 1)
	polled, polledErr := r.newQuorumClient(ctx, queuedMessages, 0)
	if err := errors.Join(confirmedErr, liveErr, prefetchedErr, polledErr); err != nil {
		return err
	}
	return r.measureOperations(ctx, []operation{
		{name: "confirm", do: func() error { return confirmed.publisher.sendOne(ctx) }},
		{name: "end-to-end", do: func() error {
			live.publisher.send(0, func(error) {}) // the delivery shows that it has succeeded
			return live.receive(ctx)
		}},
		{name: "prefetch-1", limit: queuedMessages / 2, do: func() error { return prefetched.receive(ctx) }},
		{name: "basic.get", limit: queuedMessages / 2, do: polled.get},
		{name: "declare", limit: maxDeclarations / 2, do: func() error {
			_, err := declareDurable(confirmed.consumer, "quorum")
			return err
		}},
	})
}

func kafkaOperations(ctx context.Context, r *cloudRun) error {
	t, err := r.newTopic(ctx, 1, 3)
	if err != nil {
		return err
	}
	transactional, err := r.newKafkaClient(kgo.DefaultProduceTopic(t.name), kgo.TransactionalID(t.name),
		kgo.ConcurrentTransactionsBackoff(time.Millisecond))
	if err != nil {
		return err
	}
	producer, admin, body := t.flow(ctx, smallBytes, 0), kadm.NewClient(t.client), make([]byte, smallBytes)
	var offset int64
	return r.measureOperations(ctx, []operation{
		{name: "acks=all", do: func() error { return producer.sendOne(ctx) }},
		{name: "offset-commit", do: func() error {
			offset++
			var offsets kadm.Offsets
			offsets.AddOffset(t.name, 0, offset, -1)
			return admin.CommitAllOffsets(ctx, t.name, offsets)
		}},
		{name: "transaction", do: func() error {
			if err := transactional.BeginTransaction(); err != nil {
				return err
			}
			if err := transactional.ProduceSync(ctx, &kgo.Record{Value: body}).FirstErr(); err != nil {
				return err
			}
			return transactional.EndTransaction(ctx, kgo.TryCommit)
		}},
	})
}
