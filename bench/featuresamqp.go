package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	// waitPerMessage makes TTLs and delays proportional to the size, so that a larger round has more messages waiting.
	waitPerMessage = 20 * time.Microsecond
	routedPerRound = 2000
)

func (a *amqpClient) wait() time.Duration { return time.Duration(a.f.size) * waitPerMessage }

func deadLettersTo(queue string) amqp.Table {
	return amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}
}

// expiringQueue declares a queue whose messages expire into the target.
func (a *amqpClient) expiringQueue(target string) string {
	args := deadLettersTo(target)
	args["x-message-ttl"] = a.wait().Milliseconds()
	return a.queue(fresh("ttl"), "classic", args)
}

// deadLettered accepts the messages whose most recent dead-lettering had the given reason.
func deadLettered(reason string) deliveryHandler {
	return func(d *amqp.Delivery) (settlement, error) {
		if deaths, _ := d.Headers["x-death"].([]any); len(deaths) > 0 {
			if last, _ := deaths[0].(amqp.Table); last["reason"] == reason {
				return acknowledge, nil
			}
		}
		return 0, fmt.Errorf("expected a dead letter with reason %q, got the headers %v", reason, d.Headers)
	}
}

func amqpDeadLetters(kind string) featureSetup {
	return withAMQP(func(_ context.Context, a *amqpClient) round {
		target := a.queue(fresh("dead"), kind, nil)
		args := deadLettersTo(target)
		if kind == "quorum" {
			args["x-dead-letter-strategy"], args["x-overflow"] = "at-least-once", "reject-publish"
		}
		source := a.queue(fresh("source"), kind, args)
		return func(ctx context.Context) (int, error) {
			n := a.f.size
			if err := a.publish(ctx, "", false, n, toQueue(source)); err != nil {
				return 0, err
			}
			if err := a.consume(ctx, source, nil, n, always(deadLetter)); err != nil {
				return 0, err
			}
			return n, a.consume(ctx, target, nil, n, deadLettered("rejected"))
		}
	})
}

var amqpTTL = withAMQP(func(_ context.Context, a *amqpClient) round {
	target := a.queue(fresh("dead"), "classic", nil)
	return a.backlogRound("", a.f.size, toQueue(a.expiringQueue(target)), target, deadLettered("expired"))
})

var amqpRetry = withAMQP(func(_ context.Context, a *amqpClient) round {
	work := fresh("work")
	a.queue(work, "classic", deadLettersTo(a.expiringQueue(work)))
	expired := deadLettered("expired")
	return a.backlogRound("", a.f.size, toQueue(work), work, func(d *amqp.Delivery) (settlement, error) {
		if d.Headers["x-death"] == nil {
			return retryLater, nil
		}
		return expired(d)
	})
})

// amqpDelay uses a different delay for each message, so that they are not due in the order of their arrival. RabbitMQ does
// not include the delayed exchange, so it runs the usual substitute: messages that expire into the target.
var amqpDelay = withAMQP(func(_ context.Context, a *amqpClient) round {
	target, exchange := a.queue(fresh("target"), "classic", nil), ""
	key := target
	if a.f.trine {
		exchange = a.exchange("x-delayed-message", amqp.Table{"x-delayed-type": "direct"})
		a.check(a.publisher.QueueBind(target, key, exchange, false, nil))
	} else {
		key = a.queue(fresh("delay"), "classic", deadLettersTo(target))
	}
	shortest := a.wait().Milliseconds()
	return a.backlogRound(exchange, a.f.size, func(i int, p *amqp.Publishing) string {
		delay := shortest + int64(i)*7919%shortest
		stampDue(p.Body, time.Duration(delay)*time.Millisecond)
		if a.f.trine {
			p.Headers = amqp.Table{"x-delay": delay}
		} else {
			p.Expiration = strconv.FormatInt(delay, 10)
		}
		return key
	}, target, func(d *amqp.Delivery) (settlement, error) { return acknowledge, checkDue(d.Body, 10*time.Millisecond) })
})

// stampDue writes the time at which a message is due into its body.
func stampDue(body []byte, delay time.Duration) {
	binary.BigEndian.PutUint64(body, uint64(time.Now().Add(delay).UnixNano()))
}

// checkDue fails if a message arrives before the time in its body, by more than the precision of the broker's timers.
func checkDue(body []byte, precision time.Duration) error {
	if early := time.Until(time.Unix(0, int64(binary.BigEndian.Uint64(body)))); early > precision {
		return fmt.Errorf("a delayed message arrived %v early", early)
	}
	return nil
}

func amqpRequeue(kind string) featureSetup {
	return withAMQP(func(_ context.Context, a *amqpClient) round {
		queue := a.queue(fresh("requeue"), kind, nil)
		return a.backlogRound("", a.f.size, toQueue(queue), queue, func(d *amqp.Delivery) (settlement, error) {
			if !d.Redelivered {
				return requeue, nil
			}
			return acknowledge, nil
		})
	})
}

var amqpPriorities = withAMQP(func(_ context.Context, a *amqpClient) round {
	const priorities = 32
	queue := a.queue(fresh("priority"), "classic", amqp.Table{"x-max-priority": priorities - 1})
	var previous uint8
	return a.backlogRound("", a.f.size, func(i int, p *amqp.Publishing) string {
		p.Priority, previous = uint8(i%priorities), math.MaxUint8
		return queue
	}, queue, func(d *amqp.Delivery) (settlement, error) {
		if d.Priority > previous {
			return 0, fmt.Errorf("priority %d was delivered after priority %d", d.Priority, previous)
		}
		previous = d.Priority
		return acknowledge, nil
	})
})

// bind returns an exchange with as many bindings as the size. The even ones lead to the first queue, and the odd ones
// to the second. Later runs on the same broker reuse them, because RabbitMQ is slow to create and delete so many.
func (a *amqpClient) bind(kind string) (exchange string, queues [2]string) {
	exchange = fmt.Sprintf("bench-%s-%d", kind, a.f.size)
	queues = [2]string{exchange + "-even", exchange + "-odd"}
	probe, err := a.conn.Channel()
	if a.check(err); err != nil || probe.ExchangeDeclarePassive(exchange, kind, true, false, false, false, nil) == nil {
		return exchange, queues
	}
	a.check(a.publisher.ExchangeDeclare(exchange, kind, true, false, false, false, nil))
	for _, name := range queues {
		_, err := a.publisher.QueueDeclare(name, true, false, false, false, nil)
		a.check(err)
	}
	const channels = 50 // so that the broker can flush many bindings together
	var binders load
	for first := range channels {
		binders.wait.Go(func() {
			ch, err := a.conn.Channel()
			for i := first; i < a.f.size && err == nil; i += channels {
				key, args := fmt.Sprintf("orders.%d.*", i), amqp.Table(nil)
				if kind == "headers" {
					key, args = "", amqp.Table{"x-match": "all", "kind": "order", "customer": strconv.Itoa(i)}
				}
				err = ch.QueueBind(queues[i%2], key, exchange, false, args)
			}
			binders.fail(err)
		})
	}
	binders.wait.Wait()
	a.check(binders.err())
	return exchange, queues
}

var amqpUnroutable = withAMQP(func(_ context.Context, a *amqpClient) round {
	exchange, _ := a.bind("direct")
	returns := a.publisher.NotifyReturn(make(chan amqp.Return, routedPerRound))
	return func(ctx context.Context) (int, error) {
		if err := a.publish(ctx, exchange, true, routedPerRound, toQueue("unbound")); err != nil {
			return 0, err
		}
		for i := range routedPerRound {
			select {
			case r := <-returns:
				if r.ReplyCode != amqp.NoRoute {
					return 0, fmt.Errorf("a message was returned with reply code %d instead of %d", r.ReplyCode, amqp.NoRoute)
				}
			case <-ctx.Done():
				return 0, fmt.Errorf("only %d of %d messages were returned: %w", i, routedPerRound, ctx.Err())
			}
		}
		return routedPerRound, nil
	}
})

// amqpBindings publishes messages that each match one of the even bindings.
func amqpBindings(kind string) featureSetup {
	return withAMQP(func(_ context.Context, a *amqpClient) round {
		exchange, queues := a.bind(kind)
		sent := 0
		route := a.backlogRound(exchange, routedPerRound, func(_ int, p *amqp.Publishing) string {
			sent++
			customer := strconv.Itoa(2 * sent % a.f.size)
			if kind == "headers" {
				p.Headers = amqp.Table{"kind": "order", "customer": customer}
			}
			return "orders." + customer + ".created"
		}, queues[0], always(acknowledge))
		return func(ctx context.Context) (int, error) {
			n, err := route(ctx)
			if err != nil {
				return 0, err
			}
			odd, err := a.publisher.QueueDeclarePassive(queues[1], true, false, false, false, nil)
			if odd.Messages > 0 {
				err = fmt.Errorf("%d messages reached a queue whose bindings do not match", odd.Messages)
			}
			return n, err
		}
	})
}

var amqpConsumers = withAMQP(func(_ context.Context, a *amqpClient) round {
	const messages, channelsPerConnection, prefetch = 20_000, 100, 10
	queue := a.queue(fresh("consumers"), "classic", nil)
	var idle atomic.Int64 // consumers that have not received a message
	idle.Store(int64(a.f.size))
	acked := make(chan error, messages)
	subscribe := func(conn *amqp.Connection) error {
		ch, err := conn.Channel()
		if err != nil {
			return err
		}
		if err := ch.Qos(prefetch, 0, false); err != nil {
			return err
		}
		deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
		if err != nil {
			return err
		}
		go func() { // ends with the connection
			for d := range deliveries {
				if d.DeliveryTag == 1 {
					idle.Add(-1)
				}
				acked <- d.Ack(false)
			}
		}()
		return nil
	}
	var clients load
	for range a.f.size / channelsPerConnection {
		conn, _, err := a.f.dial(0)
		if a.check(err); err != nil {
			break
		}
		a.f.cleanup(func() { conn.Close() })
		clients.wait.Go(func() {
			for range channelsPerConnection {
				clients.fail(subscribe(conn))
			}
		})
	}
	clients.wait.Wait()
	a.check(clients.err())
	// Deleting the queue first spares the broker from removing its consumers one by one.
	a.f.cleanup(func() { a.publisher.QueueDelete(queue, false, false, false) })
	return func(ctx context.Context) (int, error) {
		err := a.publish(ctx, "", false, messages, toQueue(queue))
		for i := 0; i < messages && err == nil; i++ {
			select {
			case err = <-acked:
			case <-ctx.Done():
				err = fmt.Errorf("only %d of %d messages arrived: %w", i, messages, ctx.Err())
			}
		}
		if n := idle.Load(); err == nil && n > 0 {
			err = fmt.Errorf("%d of %d consumers received no message", n, a.f.size)
		}
		return messages, err
	}
})

// A round of transactions aborts the first of every abortEvery, and marks its messages with abortedMark.
const (
	transactionsPerRound = 50
	abortEvery           = 10
	committedPerRound    = transactionsPerRound - transactionsPerRound/abortEvery
	abortedMark          = 1
)

// transactionBody returns the body of the messages in the ith transaction, and whether to commit it.
func transactionBody(i int) (body []byte, commit bool) {
	body = make([]byte, featureBytes)
	if i%abortEvery == 0 {
		body[0] = abortedMark
	}
	return body, body[0] != abortedMark
}

func checkCommitted(body []byte) error {
	if body[0] == abortedMark {
		return errors.New("received a message of an aborted transaction")
	}
	return nil
}

var amqpTransactions = withAMQP(func(_ context.Context, a *amqpClient) round {
	queue := a.queue(fresh("tx"), "classic", nil)
	ch, err := a.conn.Channel()
	if a.check(err); err == nil {
		a.check(ch.Tx())
	}
	return func(ctx context.Context) (int, error) {
		for i := range transactionsPerRound {
			body, commit := transactionBody(i)
			for range a.f.size {
				if err := ch.Publish("", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}); err != nil {
					return 0, err
				}
			}
			end := ch.TxRollback
			if commit {
				end = ch.TxCommit
			}
			if err := end(); err != nil {
				return 0, err
			}
		}
		return transactionsPerRound * a.f.size, a.consume(ctx, queue, nil, committedPerRound*a.f.size,
			func(d *amqp.Delivery) (settlement, error) { return acknowledge, checkCommitted(d.Body) })
	}
})
