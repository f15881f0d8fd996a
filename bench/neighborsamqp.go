package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	queueReplayRate  = 50 << 20 // bytes per second
	queueReplayBytes = 16 << 10 // of a message
	backlogMessages  = 1_000_000
	fanoutQueues     = 10_000
	importExchanges  = 2000
	importQueues     = 4000
)

// amqpJob returns the setup of a job that uses an amqpClient.
func amqpJob(build func(ctx context.Context, r *jobRun, a *amqpClient) func(context.Context) error) jobSetup {
	return func(ctx context.Context, r *jobRun) (work func(context.Context) error, err error) {
		_, err = withAMQP(func(ctx context.Context, a *amqpClient) round {
			work = build(ctx, r, a)
			return nil
		})(ctx, &r.featureRun)
		return work, err
	}
}

// ready returns the number of ready messages in a queue.
func (a *amqpClient) ready(queue string) (int, error) {
	q, err := a.publisher.QueueDeclarePassive(queue, true, false, false, false, nil)
	return q.Messages, err
}

// awaitReady waits until a queue has that many ready messages.
func (a *amqpClient) awaitReady(ctx context.Context, queue string, want int) error {
	var n int
	err := waitFor(ctx, time.Minute, 100*time.Millisecond, func(context.Context) (_ bool, err error) {
		n, err = a.ready(queue)
		return n == want, err
	})
	if err != nil {
		return fmt.Errorf("queue %s has %d messages, expected %d: %w", queue, n, want, err)
	}
	return nil
}

// publishConfirmed sends one persistent message, and waits for its confirm.
func (a *amqpClient) publishConfirmed(ctx context.Context, exchange, key string, body []byte) error {
	confirm, err := a.publisher.PublishWithDeferredConfirm(exchange, key, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body})
	if err != nil {
		return err
	}
	if ok, err := confirm.WaitContext(ctx); !ok {
		return fmt.Errorf("message was not confirmed: %w", cmp.Or(err, errors.New("nack")))
	}
	return nil
}

var replayQueue = amqpJob(func(ctx context.Context, r *jobRun, a *amqpClient) func(context.Context) error {
	const rate = queueReplayRate / queueReplayBytes
	queue, n := a.queue(fresh("replay"), "classic", nil), r.count(rate)
	a.check(r.fill(ctx, queue, n, plain(queueReplayBytes)))
	a.check(r.evictData(ctx))
	return func(ctx context.Context) error {
		at, i := clockOf(rate), int64(0)
		return a.consume(ctx, queue, nil, n, func(*amqp.Delivery) (settlement, error) {
			at.await(ctx, i-i%amqpAcks)
			i++
			return acknowledge, nil
		})
	}
})

func largeMessages(size int, rate float64) func(context.Context, *jobRun) (func(context.Context) error, error) {
	return amqpJob(func(_ context.Context, r *jobRun, a *amqpClient) func(context.Context) error {
		queue, n, body := a.queue(fresh("large"), "quorum", nil), r.count(rate), noise(size)
		deliveries, err := a.consumer.Consume(queue, "", false, false, false, false, nil)
		a.check(err)
		return func(ctx context.Context) error {
			return offer(ctx, n, rate, 1, 1, func(ctx context.Context, _ int) error {
				if err := a.publishConfirmed(ctx, "", queue, body); err != nil {
					return err
				}
				select {
				case d := <-deliveries:
					if len(d.Body) != size {
						return fmt.Errorf("received %d bytes, expected %d", len(d.Body), size)
					}
					return d.Ack(false)
				case <-ctx.Done():
					return ctx.Err()
				}
			})
		}
	})
}

// fillBacklog returns a quorum queue with a million messages. They all expire at the given time, unless that is zero.
func fillBacklog(ctx context.Context, r *jobRun, a *amqpClient, expires time.Time) string {
	queue, body := a.queue(fresh("backlog"), "quorum", nil), make([]byte, amqpBytes)
	a.check(r.fill(ctx, queue, backlogMessages, func(int) amqp.Publishing {
		m := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}
		if !expires.IsZero() {
			m.Expiration = fmt.Sprint(max(time.Until(expires).Milliseconds(), 1))
		}
		return m
	}))
	if a.err == nil && !expires.IsZero() && time.Now().After(expires) {
		a.check(fmt.Errorf("filling the queue ended %v after its messages expired", time.Since(expires).Round(time.Second)))
	}
	if a.err == nil {
		a.check(a.awaitReady(ctx, queue, backlogMessages))
	}
	return queue
}

var purgeBacklog = amqpJob(func(ctx context.Context, r *jobRun, a *amqpClient) func(context.Context) error {
	queue := fillBacklog(ctx, r, a, time.Time{})
	return func(ctx context.Context) error {
		if n, err := a.publisher.QueuePurge(queue, false); err != nil || n != backlogMessages {
			return errors.Join(err, fmt.Errorf("purged %d of %d messages", n, backlogMessages))
		}
		return a.awaitReady(ctx, queue, 0)
	}
})

// expireBacklog must choose the time of the expiry before it fills the queue. Its setup ends shortly before that time.
var expireBacklog = amqpJob(func(ctx context.Context, r *jobRun, a *amqpClient) func(context.Context) error {
	const warmUpMax = 4 * time.Second // including the start of the probes
	fillMax := 270 * time.Second      // RabbitMQ can need over three minutes on two cores
	if r.trine {
		fillMax = time.Minute
	}
	ready := time.Now().Add(fillMax)
	queue := fillBacklog(ctx, r, a, ready.Add(warmUpMax+r.span/2))
	if a.err == nil {
		a.check(pause(ctx, time.Until(ready)))
	}
	return func(ctx context.Context) error {
		if n, err := a.ready(queue); err != nil || n != backlogMessages {
			return errors.Join(err, fmt.Errorf("only %d of %d messages were left when the job began", n, backlogMessages))
		}
		return a.awaitReady(ctx, queue, 0)
	}
})

// definitions returns a definitions file with fanout exchanges, and classic queues that are bound to them in turn.
func definitions(exchanges, queues int) []byte {
	var es, qs, bs []object
	for i := range exchanges {
		es = append(es, object{"vhost": "/", "name": definedExchange(i), "type": "fanout", "durable": true, "auto_delete": false,
			"internal": false, "arguments": object{}})
	}
	for i := range queues {
		qs = append(qs, object{"vhost": "/", "name": definedQueue(i), "durable": true, "auto_delete": false,
			"arguments": object{"x-queue-type": "classic"}})
		bs = append(bs, object{"vhost": "/", "source": definedExchange(i % exchanges), "destination": definedQueue(i),
			"destination_type": "queue", "routing_key": "", "arguments": object{}})
	}
	b, _ := json.Marshal(object{"exchanges": es, "queues": qs, "bindings": bs}) // never fails
	return b
}

func definedExchange(i int) string { return fmt.Sprint("defined-exchange-", i) }
func definedQueue(i int) string    { return fmt.Sprint("defined-queue-", i) }

var importDefinitions = amqpJob(func(_ context.Context, r *jobRun, a *amqpClient) func(context.Context) error {
	file := definitions(importExchanges, importQueues)
	r.verify = func(ctx context.Context) error {
		if err := a.publishConfirmed(ctx, definedExchange(importExchanges-1), "", nil); err != nil {
			return err
		}
		return a.awaitReady(ctx, definedQueue(importQueues-1), 1)
	}
	return func(ctx context.Context) error { return r.manage(ctx, http.MethodPost, "/api/definitions", file) }
})

var fanOut = amqpJob(func(ctx context.Context, r *jobRun, a *amqpClient) func(context.Context) error {
	exchange, n, body := definedExchange(0), r.count(1), make([]byte, amqpBytes)
	a.check(a.publisher.ExchangeDeclare(exchange, "fanout", true, false, false, false, nil))
	// Unlike an import, a declaration places the queue on the client's node in both brokers.
	a.check(offer(ctx, declarers, unpaced, 1, declarers, func(ctx context.Context, first int) error {
		ch, err := a.conn.Channel()
		for i := first; err == nil && i < fanoutQueues; i += declarers {
			_, err = ch.QueueDeclare(definedQueue(i), true, false, false, false, amqp.Table{"x-queue-type": "classic"})
			err = cmp.Or(err, ch.QueueBind(definedQueue(i), "", exchange, false, nil), ctx.Err())
		}
		return err
	}))
	a.check(a.publishConfirmed(ctx, exchange, "", body)) // a queue's first message may create its files
	r.verify = func(ctx context.Context) (err error) {
		for i := 0; err == nil && i < fanoutQueues; i += 99 {
			err = a.awaitReady(ctx, definedQueue(i), n+1)
		}
		return err
	}
	return func(ctx context.Context) error {
		return offer(ctx, n, 1, 1, 1, func(ctx context.Context, _ int) error { return a.publishConfirmed(ctx, exchange, "", body) })
	}
})
