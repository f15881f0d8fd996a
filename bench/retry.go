package main

import (
	"context"
	"errors"

	amqp "github.com/rabbitmq/amqp091-go"
)

const retryDelayMillis = 10

// retryLoad sends equal numbers of two kinds of messages, each on its own connection. One kind matches no binding,
// and is done when it is confirmed. The other expires in a retry queue, is dead-lettered to a work queue, and is done
// when its delivery is acknowledged. Both make the broker check that its metadata is up to date.
func retryLoad(setup context.Context, c *cluster) (*load, error) {
	l, ctx := newLoad(context.WithoutCancel(setup))
	var conns []*amqp.Connection
	l.close = func() {
		for _, conn := range conns {
			conn.Close()
		}
	}
	var chans [3]*amqp.Channel
	for i := range chans {
		conn, ch, err := c.dial(c.home)
		if err != nil {
			l.end()
			return nil, err
		}
		conns, chans[i] = append(conns, conn), ch
	}
	unroutable, retrying, consumer := chans[0], chans[1], chans[2]
	work := fresh("work")
	retry := work + "-retry"
	_, workErr := consumer.QueueDeclare(work, true, false, false, false, nil)
	_, retryErr := consumer.QueueDeclare(retry, true, false, false, false, amqp.Table{"x-message-ttl": retryDelayMillis,
		"x-dead-letter-exchange": "", "x-dead-letter-routing-key": work})
	err := errors.Join(workErr, retryErr, consumer.Qos(amqpPrefetch, 0, false), unroutable.Confirm(false))
	var deliveries <-chan amqp.Delivery
	if err == nil {
		deliveries, err = consumer.Consume(work, "", false, false, false, false, nil)
	}
	if err != nil {
		l.end()
		return nil, err
	}
	unconfirmed, undelivered := make(chan struct{}, amqpWindow), make(chan struct{}, amqpWindow)
	confirms := unroutable.NotifyPublish(make(chan amqp.Confirmation, amqpWindow))
	l.wait.Go(func() { // ends when the connection closes
		for confirm := range confirms {
			if !confirm.Ack {
				l.fail(errors.New("unroutable message was rejected"))
			}
			<-unconfirmed
			l.done.Add(1)
		}
	})
	l.wait.Go(func() { // ends when the connection closes
		n := 0
		for d := range deliveries {
			<-undelivered
			if n++; n%amqpAcks == 0 && d.Ack(true) == nil {
				l.done.Add(amqpAcks)
			}
		}
	})
	p := amqp.Publishing{Body: make([]byte, amqpBytes), DeliveryMode: amqp.Persistent}
	send := func(ch *amqp.Channel, exchange, key string, window chan<- struct{}) error {
		select {
		case window <- struct{}{}:
			return ch.PublishWithContext(ctx, exchange, key, false, false, p)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	l.repeat(ctx, func(context.Context) error {
		return errors.Join(send(unroutable, "amq.direct", "unbound", unconfirmed), send(retrying, "", retry, undelivered))
	})
	return l, nil
}
