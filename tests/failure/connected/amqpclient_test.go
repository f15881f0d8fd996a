//go:build full

package connected

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

var (
	quorum  = amqp.Table{"x-queue-type": "quorum"}
	classic = amqp.Table{"x-queue-type": "classic"}
)

// login is an AMQP user, whose password equals its name, and a virtual host.
type login struct{ user, vhost string }

var guest = login{"guest", "/"}

func (l login) uri(host string) string {
	return fmt.Sprintf("amqp://%s:%[1]s@%s/%s", l.user, host, url.PathEscape(l.vhost))
}

// channel is a channel with its own connection.
type channel struct {
	*amqp.Channel
	conn *amqp.Connection
}

func (ch channel) disconnect() { _ = ch.conn.CloseDeadline(time.Now().Add(5 * time.Second)) } // it may be closed already

// open connects to a node until the cell ends.
func (c *cell) open(node int, as login) (ch channel, err error) {
	if ch.conn, err = amqp.Dial(as.uri(c.run.host(node))); err != nil {
		return ch, err
	}
	context.AfterFunc(c.Context(), channel{conn: ch.conn}.disconnect)
	if ch.Channel, err = ch.conn.Channel(); err != nil {
		ch.disconnect()
	}
	return ch, err
}

// withChannel calls use with a new connection to a node.
func (c *cell) withChannel(node int, use func(channel) error) error {
	ch, err := c.open(node, guest)
	if err != nil {
		return err
	}
	defer func() { go ch.disconnect() }() // the probes of a change must not wait for this
	return use(ch)
}

// setUp calls use with a connection to the leader's node until it succeeds.
func (c *cell) setUp(use func(channel) error) {
	c.Helper()
	c.eventually(func() error { return c.withChannel(c.leader, use) })
}

func (ch channel) declare(queue string, arguments amqp.Table) error {
	_, err := ch.QueueDeclare(queue, true, false, false, false, arguments)
	return err
}

// declare declares a durable queue on the leader's node.
func (c *cell) declare(queue string, arguments amqp.Table) {
	c.Helper()
	c.setUp(func(ch channel) error { return ch.declare(queue, arguments) })
}

// declareExchange declares the row's fanout exchange, and binds queues to it.
func (c *cell) declareExchange(queues ...string) {
	c.Helper()
	c.setUp(func(ch channel) error {
		err := ch.ExchangeDeclare(c.name, "fanout", true, false, false, false, nil)
		for _, queue := range queues {
			err = errors.Join(err, ch.QueueBind(queue, "", c.name, false, nil))
		}
		return err
	})
}

// send publishes a persistent message on a channel in confirm mode, and waits for its confirmation.
func (ch channel) send(exchange, key, body string, mandatory bool) error {
	confirmation, err := ch.PublishWithDeferredConfirm(exchange, key, mandatory, false,
		amqp.Publishing{Body: []byte(body), DeliveryMode: amqp.Persistent})
	if err == nil && !confirmation.Wait() {
		return errors.New("the message was not confirmed")
	}
	return err
}

// fill publishes messages to the row's queue.
func (c *cell) fill(bodies ...string) {
	c.Helper()
	for _, body := range bodies {
		c.setUp(func(ch channel) error { return errors.Join(ch.Confirm(false), ch.send("", c.name, body, false)) })
	}
}

// amqpApplication calls setup for each of its connections.
func (c *cell) amqpApplication(role string, node int, as login, setup func(channel) error) *application {
	c.Helper()
	return c.keepConnected(role, node, func(node int) (func() error, error) {
		ch, err := c.open(node, as)
		if err != nil {
			return nil, err
		}
		closed, channelClosed := ch.conn.NotifyClose(make(chan *amqp.Error, 1)), ch.NotifyClose(make(chan *amqp.Error, 1))
		if err := setup(ch); err != nil {
			ch.disconnect()
			return nil, err
		}
		return func() error {
			if err := <-channelClosed; !ch.conn.IsClosed() {
				c.note("the channel of %s was closed: %v", role, err)
			}
			return fmt.Errorf("connection closed: %v", <-closed)
		}, nil
	})
}

// publishAMQP starts the flow's publisher.
func (f *flow) publishAMQP(node int, exchange, key string) {
	f.c.Helper()
	f.publishAMQPTo(node, exchange, func() string { return key })
}

// publishAMQPTo is like publishAMQP for a routing key that changes.
func (f *flow) publishAMQPTo(node int, exchange string, key func() string) {
	f.c.Helper()
	var current atomic.Pointer[channel]
	f.add(f.c.amqpApplication("the publisher", node, guest, func(ch channel) error {
		defer current.Store(&ch)
		return ch.Confirm(false)
	}))
	f.publish(func(body string) error { return current.Load().send(exchange, key(), body, false) })
}

// subscription is how a consumer subscribes.
type subscription struct {
	queue     string
	exclusive bool
	arguments amqp.Table
}

// subscribe passes the deliveries of a queue to the flow, and acknowledges them.
func (f *flow) subscribe(ch channel, role string, s subscription) error {
	cancellations := ch.NotifyCancel(make(chan string, 1))
	if err := ch.Qos(100, 0, false); err != nil {
		return err
	}
	deliveries, err := ch.Consume(s.queue, "", false, s.exclusive, false, false, s.arguments)
	if err != nil {
		return err
	}
	f.canceled.Store(false)
	go func() {
		for d := range deliveries {
			f.receiveAs(role, string(d.Body))
			_ = d.Ack(false) // fails only if the channel is closed
		}
		if _, canceled := <-cancellations; canceled {
			f.c.note("%s was canceled", role)
			f.canceled.Store(true)
		}
	}()
	return nil
}

func (f *flow) consumeAMQP(role string, node int, s subscription) *application {
	f.c.Helper()
	return f.add(f.c.amqpApplication(role, node, guest, func(ch channel) error { return f.subscribe(ch, role, s) }))
}

// inbox finds out which messages a queue has received. It is safe for concurrent use.
type inbox struct {
	c     *cell
	queue string

	mu     sync.Mutex
	bodies map[string]bool
}

func (c *cell) newInbox(queue string) *inbox {
	return &inbox{c: c, queue: queue, bodies: map[string]bool{}}
}

// has drains the queue through a healthy node, and reports whether it has ever contained a message.
func (in *inbox) has(body string) (bool, error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	err := in.c.withChannel(in.c.run.healthy, func(ch channel) error {
		for {
			d, found, err := ch.Get(in.queue, false)
			if !found {
				return err
			}
			in.bodies[string(d.Body)] = true
			_ = d.Ack(false) // the next request fails too
		}
	})
	return in.bodies[body], err
}

// expect returns errContradiction unless a message that was confirmed is in the queue.
func (in *inbox) expect(body string) (err error) {
	for misses := 0; misses < 10 && in.c.sleep(time.Duration(misses)*100*time.Millisecond); {
		var found bool
		if found, err = in.has(body); found {
			return nil
		}
		if err == nil {
			misses++
		} else if in.c.note("failed to read %s: %v", in.queue, err); !in.c.sleep(time.Second) {
			break
		}
	}
	return contradictedIf(true, "the confirmed message %q is not in %s", body, in.queue)
}

var probeMessages atomic.Int32

func uniqueBody() string { return fmt.Sprint("probe-", probeMessages.Add(1)) }

// amqpProbe acts on a channel in confirm mode.
func (c *cell) amqpProbe(as login, act func(channel) error) probe {
	return func(node int) (func() error, error) {
		ch, err := c.open(node, as)
		if err != nil {
			return nil, err
		}
		return func() error {
			defer ch.disconnect()
			return act(ch)
		}, ch.Confirm(false)
	}
}

// arrivalProbe publishes a message, which must arrive in a queue if it is confirmed.
func (c *cell) arrivalProbe(exchange, key, queue string) probe {
	in := c.newInbox(queue)
	return c.amqpProbe(guest, func(ch channel) error {
		body := uniqueBody()
		if err := ch.send(exchange, key, body, false); err != nil {
			return err
		}
		return in.expect(body)
	})
}

// refusalProbe publishes a message, which must close the channel or the connection with a reply code.
func (c *cell) refusalProbe(as login, exchange, key string, code int) probe {
	return c.amqpProbe(as, func(ch channel) error {
		closed := ch.NotifyClose(make(chan *amqp.Error, 1))
		err := ch.send(exchange, key, uniqueBody(), false)
		select {
		case reason := <-closed:
			if reason != nil && reason.Code == code {
				return nil
			}
			return fmt.Errorf("channel closed: %v", reason)
		default:
			return errors.Join(err, contradictedIf(err == nil, "the message was confirmed"))
		}
	})
}

func hasCode(err error, code int) bool {
	reason, ok := errors.AsType[*amqp.Error](err)
	return ok && reason.Code == code
}
