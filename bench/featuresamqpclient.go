package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"
)

// amqpClient is the connection of an AMQP feature. Its declarations keep their first error in err, and are deleted
// after the measurement.
type amqpClient struct {
	f                   *featureRun
	conn                *amqp.Connection
	publisher, consumer *amqp.Channel
	err                 error
}

// withAMQP returns the setup of a feature that uses an amqpClient.
func withAMQP(build func(ctx context.Context, a *amqpClient) round) featureSetup {
	return func(ctx context.Context, f *featureRun) (round, error) {
		conn, publisher, err := f.dial(0)
		if err != nil {
			return nil, err
		}
		f.cleanup(func() { conn.Close() })
		consumer, err := conn.Channel()
		if err != nil {
			return nil, err
		}
		a := &amqpClient{f: f, conn: conn, publisher: publisher, consumer: consumer}
		a.check(publisher.Confirm(false))
		a.check(consumer.Qos(amqpPrefetch, 0, false))
		next := build(ctx, a)
		return next, a.err
	}
}

func (a *amqpClient) check(err error) { a.err = cmp.Or(a.err, err) }

// queue declares a durable queue of the given type, and returns its name.
func (a *amqpClient) queue(name, kind string, args amqp.Table) string {
	if args == nil {
		args = amqp.Table{}
	}
	args["x-queue-type"] = kind
	_, err := a.publisher.QueueDeclare(name, true, false, false, false, args)
	a.check(err)
	a.f.cleanup(func() { a.publisher.QueueDelete(name, false, false, false) })
	return name
}

// exchange declares a durable exchange, and returns its name.
func (a *amqpClient) exchange(kind string, args amqp.Table) string {
	name := fresh("exchange")
	a.check(a.publisher.ExchangeDeclare(name, kind, true, false, false, false, args))
	a.f.cleanup(func() { a.publisher.ExchangeDelete(name, false, false) })
	return name
}

// addresser returns the routing key of the ith message of a round, and may set its properties.
type addresser func(i int, p *amqp.Publishing) (key string)

func toQueue(name string) addresser { return func(int, *amqp.Publishing) string { return name } }

// publish sends n persistent messages, and waits for their confirms.
func (a *amqpClient) publish(ctx context.Context, exchange string, mandatory bool, n int, address addresser) error {
	body, pending := make([]byte, featureBytes), make([]*amqp.DeferredConfirmation, amqpWindow)
	for i := range n + amqpWindow {
		if i >= amqpWindow {
			if ok, err := pending[i%amqpWindow].WaitContext(ctx); !ok {
				return fmt.Errorf("message %d of %d was not confirmed: %w", i-amqpWindow+1, n, cmp.Or(err, errors.New("nack")))
			}
		}
		if i < n {
			p := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}
			key := address(i, &p)
			var err error
			if pending[i%amqpWindow], err = a.publisher.PublishWithDeferredConfirm(exchange, key, mandatory, false, p); err != nil {
				return err
			}
		}
	}
	return nil
}

// settlement is a consumer's response to a delivery.
type settlement int

const (
	acknowledge settlement = iota
	deadLetter             // reject the message
	retryLater             // reject the message, and expect it again
	requeue                // requeue the message, and expect it again
)

// deliveryHandler checks a delivery, and decides how to settle it.
type deliveryHandler func(d *amqp.Delivery) (settlement, error)

func always(s settlement) deliveryHandler {
	return func(*amqp.Delivery) (settlement, error) { return s, nil }
}

// consume handles the deliveries of a queue until n messages have left it permanently.
func (a *amqpClient) consume(ctx context.Context, queue string, args amqp.Table, n int, handle deliveryHandler) error {
	deliveries, err := a.consumer.Consume(queue, queue, false, false, false, false, args)
	if err != nil {
		return err
	}
	for done := 0; done < n; {
		select {
		case d, ok := <-deliveries:
			if !ok {
				return fmt.Errorf("consumer was canceled after %d of %d messages", done, n)
			}
			s, err := handle(&d)
			if err != nil {
				return err
			}
			if s == acknowledge || s == deadLetter {
				done++
			}
			if s != acknowledge {
				err = d.Reject(s == requeue)
			} else if done%amqpAcks == 0 || done == n {
				err = d.Ack(true)
			}
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return fmt.Errorf("only %d of %d messages arrived: %w", done, n, ctx.Err())
		}
	}
	if err := a.consumer.Cancel(queue, false); err != nil {
		return err
	}
	if _, ok := <-deliveries; ok {
		return fmt.Errorf("received more than the expected %d messages", n)
	}
	return nil
}

// backlogRound returns a round that publishes n messages, and then consumes them from a queue.
func (a *amqpClient) backlogRound(exchange string, n int, address addresser, queue string, handle deliveryHandler) round {
	return func(ctx context.Context) (int, error) {
		if err := a.publish(ctx, exchange, false, n, address); err != nil {
			return 0, err
		}
		return n, a.consume(ctx, queue, nil, n, handle)
	}
}
