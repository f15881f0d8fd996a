//go:build full

package workloads

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"

	amqp "github.com/rabbitmq/amqp091-go"
)

var errConsumerClosed = errors.New("the consumer was closed")

// rabbitDriver publishes to an exchange that has the flow's name. The messages reach either one queue for each consumer,
// or one stream for all.
type rabbitDriver struct{ *flow }

func openConnection(socket net.Conn) (*amqp.Connection, error) {
	return amqp.Open(socket, amqp.Config{Vhost: "/", Locale: "en_US",
		SASL: []amqp.Authentication{&amqp.PlainAuth{Username: "guest", Password: "guest"}}})
}

// openChannel takes the results of a dial function, and opens an AMQP 0-9-1 channel.
func openChannel(socket net.Conn, err error) (*amqp.Channel, error) {
	if err != nil {
		return nil, err
	}
	conn, err := openConnection(socket)
	if err != nil {
		return nil, err
	}
	return conn.Channel()
}

func (d rabbitDriver) channel(ctx context.Context, node int) (*amqp.Channel, error) {
	return openChannel(dial(ctx, d.run.servers.Address(node, "amqp")))
}

func (d rabbitDriver) queue(consumer int) string {
	if d.kind == stream {
		return d.name
	}
	return d.consumerName(consumer)
}

// eachQueue calls f for each queue, with a channel to the node that was chosen for it.
func (d rabbitDriver) eachQueue(ctx context.Context, f func(ch *amqp.Channel, queue string) error) error {
	count := d.consumers
	if d.kind == stream {
		count = 1
	}
	var channels [concurrentSendsMax]*amqp.Channel
	return sendConcurrently(sequence(count), func(thread, consumer int) (err error) {
		if channels[thread] == nil {
			channels[thread], err = d.channel(ctx, d.queueNode(consumer))
		}
		if err != nil {
			return err
		}
		return f(channels[thread], d.queue(consumer))
	})
}

func declareAndBind(ch *amqp.Channel, queue, exchange string, arguments amqp.Table) error {
	if _, err := ch.QueueDeclare(queue, true, false, false, false, arguments); err != nil {
		return err
	}
	return ch.QueueBind(queue, "", exchange, false, nil)
}

func (d rabbitDriver) create(ctx context.Context) error {
	ch, err := d.channel(ctx, 1)
	if err != nil {
		return err
	}
	exchange := d.name
	if d.feature == delayed {
		err = ch.ExchangeDeclare(exchange, "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "fanout"})
	} else {
		err = ch.ExchangeDeclare(exchange, "fanout", true, false, false, false, nil)
	}
	if err == nil && d.feature == deadLetters {
		exchange += "-expired"
		err = errors.Join(ch.ExchangeDeclare(exchange, "fanout", true, false, false, false, nil),
			declareAndBind(ch, d.name, d.name, amqp.Table{"x-message-ttl": 1000, "x-dead-letter-exchange": exchange}))
	}
	if err != nil {
		return err
	}
	arguments := amqp.Table{}
	switch {
	case d.kind == stream:
		arguments["x-queue-type"] = "stream"
	case d.replicated:
		arguments["x-queue-type"] = "quorum"
	case d.feature == priorities:
		arguments["x-max-priority"] = 9
	}
	return d.eachQueue(ctx, func(ch *amqp.Channel, queue string) error { return declareAndBind(ch, queue, exchange, arguments) })
}

func (d rabbitDriver) connect(ctx context.Context, _ int) (sender, error) {
	switch d.sendWith {
	case viaAMQP10:
		return d.connectAMQP10(ctx)
	case viaSTOMP:
		return d.connectSTOMP(ctx)
	case viaStream:
		return d.connectStream(ctx)
	}
	ch, err := d.publisherChannel(ctx)
	if err != nil {
		return nil, err
	}
	if d.feature == transactions {
		err = ch.Tx()
	} else if d.feature != unconfirmed {
		err = ch.Confirm(false)
	}
	return func(ids []int) error { return d.sendAMQP091(ctx, ch, ids) }, err
}

// publisherChannel opens a channel, and reports if the node blocks its connection.
func (d rabbitDriver) publisherChannel(ctx context.Context) (*amqp.Channel, error) {
	socket, err := dial(ctx, d.run.servers.Address(1, "amqp"))
	if err != nil {
		return nil, err
	}
	if d.feature == interrupted {
		socket = &interruptedConn{Conn: socket, pause: sync.OnceFunc(func() { sleep(ctx, breakpoint) })}
	}
	conn, err := openConnection(socket)
	if err != nil {
		return nil, err
	}
	notices := conn.NotifyBlocked(make(chan amqp.Blocking, 1))
	go func() { // ends with the connection
		for notice := range notices {
			d.disturbed("the publisher was blocked: %s", notice.Reason)
		}
	}()
	return conn.Channel()
}

func (d rabbitDriver) sendAMQP091(ctx context.Context, ch *amqp.Channel, ids []int) error {
	var confirms []*amqp.DeferredConfirmation
	for _, id := range ids {
		message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: d.body(id)}
		switch d.feature {
		case delayed:
			message.Headers = amqp.Table{"x-delay": 1000}
		case priorities:
			message.Priority = uint8(id % 10)
		}
		confirm, err := ch.PublishWithDeferredConfirm(d.name, "", false, false, message)
		if err != nil {
			return err
		}
		if confirm != nil {
			confirms = append(confirms, confirm)
		}
	}
	if d.feature == transactions {
		d.delayCommit(ctx)
		return ch.TxCommit()
	}
	for _, confirm := range confirms {
		acked, err := confirm.WaitContext(ctx)
		if !acked {
			return cmp.Or(err, errors.New("a message was not confirmed"))
		}
	}
	return nil
}

// wantsMore reports whether a consumer should continue. That of a queue always does, to remove duplicates.
func (d rabbitDriver) wantsMore(consumer int) bool { return d.kind == queues || !d.hasAll(consumer) }

func (d rabbitDriver) consume(ctx context.Context, consumer int) error {
	switch d.readWith {
	case viaAMQP10:
		return d.consumeAMQP10(ctx, consumer)
	case viaSTOMP:
		return d.consumeSTOMP(ctx, consumer)
	case viaStream:
		return d.consumeStream(ctx, consumer)
	}
	ch, err := openChannel(d.dialConsumer(ctx, consumer, d.consumerAddress(consumer, "amqp")))
	if err != nil {
		return err
	}
	if err := ch.Qos(d.prefetch, 0, false); err != nil {
		return err
	}
	arguments := amqp.Table{}
	if d.kind == stream {
		arguments["x-stream-offset"] = "first"
	}
	deliveries, err := ch.Consume(d.queue(consumer), "", d.feature == autoAck, false, false, false, arguments)
	for err == nil && d.wantsMore(consumer) {
		delivery, open := <-deliveries
		if !open {
			return errConsumerClosed
		}
		d.receive(consumer, delivery.Body)
		if delivery.Redelivered {
			d.disturbed("consumer %d received a message that is marked as redelivered", consumer)
		}
		if d.feature != autoAck && (d.feature != ackAtEnd || d.hasAll(consumer)) {
			err = delivery.Ack(d.feature == ackAtEnd)
		}
	}
	return err
}

// checkBacklog returns an error if a queue has fewer messages than were published.
func (d rabbitDriver) checkBacklog(ctx context.Context) error {
	return d.eachQueue(ctx, func(ch *amqp.Channel, queue string) error {
		state, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
		if err == nil && state.Messages < d.messages {
			return fmt.Errorf("queue %s has %d of %d messages", queue, state.Messages, d.messages)
		}
		return err
	})
}

func (d rabbitDriver) purge(ctx context.Context) error {
	return d.eachQueue(ctx, func(ch *amqp.Channel, queue string) error {
		_, err := ch.QueuePurge(queue, false)
		return err
	})
}

func (d rabbitDriver) release(ctx context.Context) error {
	if d.kind == queues {
		return nil
	}
	return d.eachQueue(ctx, func(ch *amqp.Channel, queue string) error {
		_, err := ch.QueueDelete(queue, false, false, false)
		return err
	})
}
