//go:build full

package connected

import (
	"errors"
	"sync/atomic"

	amqp "github.com/rabbitmq/amqp091-go"
)

// publishUnconfirmed starts a publisher without confirms. A message counts as confirmed once send has returned.
func (f *flow) publishUnconfirmed(node int, send func(channel, amqp.Publishing) error) {
	f.c.Helper()
	var current atomic.Pointer[channel]
	f.owner = f.add(f.c.amqpApplication("the publisher", node, guest, func(ch channel) error {
		current.Store(&ch)
		return nil
	}))
	f.publish(func(body string) error {
		return send(*current.Load(), amqp.Publishing{Body: []byte(body), DeliveryMode: amqp.Persistent})
	})
}

// finishUnconfirmed calls finish if the disturbance was at most a pause or a failover for a publisher on the given node.
// Otherwise, a queue may have rejected messages, which such a publisher does not learn.
func (f *flow) finishUnconfirmed(node int) {
	f.c.Helper()
	if r := f.c.run; r.column.gentle || r.offline == r.disturbed && node != r.disturbed {
		f.finish()
	}
}

func publisherWithoutConfirms(c *cell) {
	c.declare(c.name, quorum)
	f := c.newFlow()
	f.consumeAMQP("the consumer", c.run.third, subscription{queue: c.name})
	f.publishUnconfirmed(c.client, func(ch channel, m amqp.Publishing) error { return ch.Publish("", c.name, false, false, m) })
	f.disturb()
	f.finishUnconfirmed(c.client)
}

// healthyQueue publishes without confirms to a fanout with a healthy queue and a classic queue on the disturbed node.
// On the client's side, the classic queue is exclusive. Each message is followed by a request for the healthy queue.
func healthyQueue(c *cell) {
	healthy := prefix(clientSide) + "beside-durable" // the prefix selects its leader
	if c.client == c.run.disturbed {
		healthy = prefix(clientSide) + "beside-exclusive"
	}
	c.declare(healthy, quorum)
	if c.client == c.run.disturbed {
		c.declareExchange(healthy)
		c.amqpApplication("the owner", c.client, guest, func(ch channel) error {
			_, err := ch.QueueDeclare(c.name, false, false, true, false, classic)
			return errors.Join(err, ch.QueueBind(c.name, "", c.name, false, nil))
		})
	} else {
		c.declare(c.name, classic)
		c.declareExchange(healthy, c.name)
	}

	f := c.newFlow()
	f.consumeAMQP("the consumer", c.run.third, subscription{queue: healthy})
	var burst atomic.Int32 // large messages that precede the next one
	f.publishUnconfirmed(c.run.third, func(ch channel, m amqp.Publishing) (err error) {
		for range burst.Swap(0) {
			err = errors.Join(err, ch.Publish("", c.name, false, false, amqp.Publishing{Body: make([]byte, 128<<10)}))
		}
		return errors.Join(err, ch.Publish(c.name, "", false, false, m), inspect(ch.conn, healthy))
	})
	c.Enter(before)
	f.awaitMessages("messages")
	c.Enter(during)
	if len(c.run.faults.FullDisks) == 0 { // a disk alarm blocks the whole connection, as in RabbitMQ
		burst.Store(12) // more than a connection may have in flight
		patience := c.Patience
		c.Patience = changeLimit
		f.awaitMessages("messages meanwhile")
		c.Patience = patience
	}
	c.Enter(after)
	f.awaitMessages("messages")
	f.finishUnconfirmed(c.run.third)
}

// inspect reads the counts of a queue on a new channel.
func inspect(conn *amqp.Connection, queue string) error {
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	_, err = ch.QueueDeclarePassive(queue, true, false, false, false, nil)
	return errors.Join(err, ch.Close())
}
