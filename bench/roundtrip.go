package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sync/errgroup"
)

// roundTrip is a workload in which each publisher sends a burst of messages, and then waits until they have been
// confirmed and consumed. No backlog builds up, whatever the size of the messages.
type roundTrip struct {
	publishers, burst, bytes int
	connect                  connector
}

// connector creates one publisher with its own queues or topic, and their consumers. Its round sends one burst, and
// returns the number of messages consumed.
type connector func(ctx context.Context, f *featureRun, body []byte, burst int) (round, error)

// largeMessageRows returns the rows for large AMQP 0-9-1 messages.
func largeMessageRows() (rs []*row) {
	for _, queue := range []struct {
		kind, where string
		nodes       int
	}{{"classic", "one node", 1}, {"quorum", "three nodes", 3}} {
		add := func(name, what string, publishers, bytes, queues int) {
			rs = append(rs, &row{name: fmt.Sprintf("amqp-%s-%d", name, queue.nodes), peer: "rabbitmq", nodes: queue.nodes,
				what: fmt.Sprintf("AMQP %s, %s, %s", what, queue.kind, queue.where),
				load: roundTrip{publishers: publishers, burst: 1, bytes: bytes, connect: connectAMQP(queue.kind, queues)}.load})
		}
		add("16k", "16 KiB, eight publishers with a queue each", 8, 16<<10, 1)
		add("1m", "1 MiB, four publishers with a queue each", 4, 1<<20, 1)
		add("fanout", "128 KiB, two fanouts to 50 queues each, per delivery", 2, 128<<10, 50)
	}
	return rs
}

// load connects the clients and warms them up. Only whole rounds are measured, because a run may have few of them.
func (t roundTrip) load(ctx context.Context, c *cluster) (*load, error) {
	l, _ := newLoad(ctx)
	f, body := &featureRun{cluster: c}, make([]byte, t.bytes)
	l.close = f.close
	rand.Read(body)
	var rounds []round
	for range t.publishers {
		next, err := t.connect(ctx, f, body, t.burst)
		if err != nil {
			l.end()
			return nil, err
		}
		rounds = append(rounds, next)
	}
	run := func(ctx context.Context, duration time.Duration) error {
		publishers, ctx := errgroup.WithContext(ctx)
		for _, next := range rounds {
			publishers.Go(func() error {
				messages, err := next.repeat(ctx, duration)
				l.done.Add(messages)
				return err
			})
		}
		return publishers.Wait()
	}
	if err := run(ctx, c.o.warm); err != nil {
		l.end()
		return nil, err
	}
	l.once = func(ctx context.Context) error { return run(ctx, c.o.span) }
	return l, nil
}

func checkSize(received, sent []byte) error {
	if len(received) != len(sent) {
		return fmt.Errorf("received a message of %d bytes, expected %d", len(received), len(sent))
	}
	return nil
}

// results passes the outcome of each confirm or delivery from a client's goroutines to its round.
type results chan error

// put does not block, so the capacity must be sufficient for one round.
func (r results) put(err error) {
	select {
	case r <- err:
	default:
	}
}

var errRejected = errors.New("message was rejected")

func (r results) confirm(accepted bool) {
	if accepted {
		r.put(nil)
	} else {
		r.put(errRejected)
	}
}

// await waits for n results, or for the first error.
func (r results) await(ctx context.Context, n int) error {
	for left := n; left > 0; left-- {
		select {
		case err := <-r:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return fmt.Errorf("%d of %d confirms and deliveries are missing: %w", left, n, ctx.Err())
		}
	}
	return nil
}

// connectAMQP returns a connector for one queue, or for several that are bound to a fanout exchange. The consumers share
// a second connection, and acknowledge each message.
func connectAMQP(kind string, queues int) connector {
	return func(ctx context.Context, f *featureRun, body []byte, burst int) (round, error) {
		conn, consumer, err := f.dial(0)
		if err != nil {
			return nil, err
		}
		f.cleanup(func() { conn.Close() })
		return withAMQP(func(_ context.Context, a *amqpClient) round {
			var exchange, queue string
			if queues > 1 {
				exchange = a.exchange("fanout", nil)
			}
			done := make(results, burst*(queues+1))
			a.check(consumer.Qos(amqpPrefetch, 0, false))
			for range queues {
				queue = a.queue(fresh(kind), kind, nil)
				if exchange != "" {
					a.check(a.publisher.QueueBind(queue, "", exchange, false, nil))
				}
				a.check(consumeAMQP(consumer, queue, body, done))
			}
			go forwardConfirms(a.publisher.NotifyPublish(make(chan amqp.Confirmation, burst)), done)
			return func(ctx context.Context) (int, error) {
				for range burst {
					err := a.publisher.Publish(exchange, queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body})
					if err != nil {
						return 0, err
					}
				}
				return burst * queues, done.await(ctx, cap(done))
			}
		})(ctx, f)
	}
}

// consumeAMQP starts a consumer that runs until its channel closes.
func consumeAMQP(ch *amqp.Channel, queue string, body []byte, done results) error {
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	go func() {
		for d := range deliveries {
			done.put(errors.Join(checkSize(d.Body, body), d.Ack(false)))
		}
		done.put(errors.New("consumer was canceled"))
	}()
	return nil
}

// forwardConfirms runs until the publisher's channel closes.
func forwardConfirms(confirms <-chan amqp.Confirmation, done results) {
	for confirm := range confirms {
		done.confirm(confirm.Ack)
	}
	done.put(amqp.ErrClosed)
}
