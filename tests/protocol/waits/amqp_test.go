//go:build full

package waits

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/support/nodes"
)

// preparation creates what an operation needs, and returns the operation.
type preparation func(*testing.T, *cluster) (operation func() error)

// The arguments of the queues.
var (
	classic     = amqp.Table{"x-queue-type": "classic"}
	quorum      = amqp.Table{"x-queue-type": "quorum"}
	stream      = amqp.Table{"x-queue-type": "stream"}
	priorities  = amqp.Table{"x-max-priority": 9}
	deadLetters = amqp.Table{"x-dead-letter-exchange": "amq.fanout"}
)

// backlog is the length of a short backlog, and longBacklog exceeds what a leader reserves.
const backlog, longBacklog = 20, 6000

var persistent = amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte("job")}

func (c *cluster) channel(t *testing.T, node int) *amqp.Channel {
	conn := nodes.Must(amqp.Dial("amqp://guest:guest@" + c.Address(node, "amqp")))(t)
	t.Cleanup(func() { conn.Close() })
	return nodes.Must(conn.Channel())(t)
}

// queue declares a queue with messages on the leader, and returns its name and a channel of the client.
func (c *cluster) queue(t *testing.T, arguments amqp.Table, messages int) (string, *amqp.Channel) {
	name, owner := c.name(), c.channel(t, c.leader)
	nodes.Must(owner.QueueDeclare(name, true, false, false, false, arguments))(t)
	nodes.Publish(t, owner, name, slices.Repeat([]string{"job"}, messages))
	return name, c.channel(t, c.client)
}

// declare runs only once, because a second declaration can find the disk busy with the first queue.
func declare(t *testing.T, c *cluster) func() error {
	ch := c.channel(t, c.client)
	return sync.OnceValue(func() error {
		_, err := ch.QueueDeclare(c.name(), true, false, false, false, nil)
		return err
	})
}

func confirm(arguments amqp.Table) preparation {
	return func(t *testing.T, c *cluster) func() error {
		name, ch := c.queue(t, arguments, 1)
		nodes.Check(t, ch.Confirm(false))
		return func() error {
			confirmation, err := ch.PublishWithDeferredConfirm("", name, false, false, persistent)
			if err == nil && !confirmation.Wait() {
				return errors.New("the message was not confirmed")
			}
			return err
		}
	}
}

func transaction(t *testing.T, c *cluster) func() error {
	name, ch := c.queue(t, classic, 1)
	nodes.Check(t, ch.Tx())
	return func() error { return errors.Join(ch.Publish("", name, false, false, persistent), ch.TxCommit()) }
}

func consume(t *testing.T, ch *amqp.Channel, queue string, prefetch int) <-chan amqp.Delivery {
	nodes.Check(t, ch.Qos(prefetch, 0, false))
	return nodes.Must(ch.Consume(queue, "", false, false, false, false, nil))(t)
}

func receive(deliveries <-chan amqp.Delivery) (amqp.Delivery, error) {
	d, ok := <-deliveries
	if !ok {
		return d, errors.New("the consumer was canceled")
	}
	return d, nil
}

// publishAndDeliver acknowledges nothing, because a message would then also wait for a flush that has already begun.
func publishAndDeliver(arguments amqp.Table) preparation {
	return func(t *testing.T, c *cluster) func() error {
		name, ch := c.queue(t, arguments, 0)
		deliveries := consume(t, ch, name, 100)
		operation := func() error {
			if err := ch.Publish("", name, false, false, persistent); err != nil {
				return err
			}
			_, err := receive(deliveries)
			return err
		}
		nodes.Check(t, operation()) // a leader's first message is followed by an entry about its clock
		return operation
	}
}

// overtake publishes an urgent message to a queue with a long backlog, and gets it.
func overtake(arguments amqp.Table) preparation {
	return func(t *testing.T, c *cluster) func() error {
		name, ch := c.queue(t, arguments, longBacklog)
		urgent := persistent
		urgent.Priority = 9
		operation := func() error {
			if err := ch.Publish("", name, false, false, urgent); err != nil {
				return err
			}
			d, _, err := ch.Get(name, false)
			if err == nil && d.Priority != urgent.Priority {
				return fmt.Errorf("got a message with priority %d", d.Priority)
			}
			return err
		}
		nodes.Check(t, operation())
		return operation
	}
}

// firstDelivery subscribes to a queue that has a backlog, and has never had a consumer.
func firstDelivery(arguments amqp.Table) preparation {
	return func(t *testing.T, c *cluster) func() error {
		var names []string
		var ch *amqp.Channel
		for range repetitions {
			var name string
			name, ch = c.queue(t, arguments, backlog)
			names = append(names, name)
		}
		return func() error {
			deliveries, err := ch.Consume(names[0], "", false, false, false, false, nil)
			for i := 0; i < backlog && err == nil; i++ {
				_, err = receive(deliveries)
			}
			names = names[1:]
			return err
		}
	}
}

func prefetchOne(arguments amqp.Table) preparation {
	return func(t *testing.T, c *cluster) func() error {
		name, ch := c.queue(t, arguments, backlog)
		deliveries := consume(t, ch, name, 1)
		held := nodes.Must(receive(deliveries))(t)
		return func() (err error) {
			if err = held.Ack(false); err == nil {
				held, err = receive(deliveries)
			}
			return err
		}
	}
}

// settlement is what a client does with a message of basic.get.
type settlement int

const (
	noAck settlement = iota
	ack
	requeue
	reject
	publishAgain
)

// get also checks that each request takes effect after the settlement and the message before it.
func get(arguments amqp.Table, then settlement) preparation {
	return func(t *testing.T, c *cluster) func() error {
		name, ch := c.queue(t, arguments, backlog)
		remaining, again := backlog, false
		operation := func() error {
			d, ok, err := ch.Get(name, then == noAck)
			if remaining--; err != nil || !ok || int(d.MessageCount) != remaining || d.Redelivered != again {
				return fmt.Errorf("basic.get found a message: %t, with %d remaining, redelivered %t, and error %v; want %d remaining, redelivered %t",
					ok, d.MessageCount, d.Redelivered, err, remaining, again)
			}
			switch then {
			case ack:
				return d.Ack(false)
			case requeue:
				remaining, again = remaining+1, true
				return d.Reject(true)
			case reject:
				return d.Reject(false)
			case publishAgain:
				remaining++
				return errors.Join(ch.Publish("", name, false, false, persistent), d.Ack(false))
			}
			return nil
		}
		nodes.Check(t, operation()) // the first one also registers with the queue
		return operation
	}
}

func receiveAMQP10(t *testing.T, c *cluster) func() error {
	name, _ := c.queue(t, classic, backlog)
	ctx, login := t.Context(), &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest")}
	conn := nodes.Must(amqp10.Dial(ctx, "amqp://"+c.Address(c.client, "amqp"), login))(t)
	t.Cleanup(func() { conn.Close() })
	session := nodes.Must(conn.NewSession(ctx, nil))(t)
	receiver := nodes.Must(session.NewReceiver(ctx, "/queues/"+name, &amqp10.ReceiverOptions{Credit: 1}))(t)
	held := nodes.Must(receiver.Receive(ctx, nil))(t)
	return func() (err error) {
		if err = receiver.AcceptMessage(ctx, held); err == nil {
			held, err = receiver.Receive(ctx, nil)
		}
		return err
	}
}
