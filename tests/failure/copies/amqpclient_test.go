//go:build full

package copies

import (
	"net"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/migration/standby/site"
	"trine/tests/support/matrix"
	"trine/tests/support/nodes"
)

// channel returns a channel with publisher confirms, on its own connection to the last node.
func (c *cell) channel() *amqp.Channel {
	c.Helper()
	return c.channelAt(0)
}

// channelAt counts the nodes from the last one, because the failover columns stop the first.
func (c *cell) channelAt(node int) (ch *amqp.Channel) {
	c.Helper()
	hosts := c.run.cluster().Hosts
	config := amqp.Config{Heartbeat: site.Timeout, Dial: func(network, address string) (net.Conn, error) {
		return c.run.dial(c.Context(), network, address)
	}}
	site.Eventually(c.T, func() error {
		conn, err := amqp.DialConfig("amqp://guest:guest@"+hosts[max(0, len(hosts)-1-node)], config)
		if err != nil {
			return err
		}
		c.Cleanup(func() { _ = conn.Close() }) // the copy may have closed it
		ch, err = conn.Channel()
		return err
	})
	check(c, ch.Confirm(false))
	return ch
}

// declare declares a durable queue. Unless the arguments have a type, its name determines the type.
func (c *cell) declare(ch *amqp.Channel, queue string, arguments amqp.Table) {
	c.Helper()
	all := amqp.Table{"x-queue-type": "quorum"}
	if strings.Contains(queue, "classic") {
		all["x-queue-type"] = "classic"
	}
	for name, value := range arguments {
		all[name] = value
	}
	nodes.Must(ch.QueueDeclare(queue, true, false, false, false, all))(c)
}

// tryPublish reports whether a persistent message is confirmed.
func (c *cell) tryPublish(ch *amqp.Channel, exchange, key, body string, message amqp.Publishing) bool {
	c.Helper()
	message.Body, message.DeliveryMode = []byte(body), amqp.Persistent
	confirmation := nodes.Must(ch.PublishWithDeferredConfirm(exchange, key, false, false, message))(c)
	return nodes.Must(confirmation.WaitContext(c.Timeout()))(c)
}

func (c *cell) publishWith(ch *amqp.Channel, exchange, key, body string, message amqp.Publishing) {
	c.Helper()
	if !c.tryPublish(ch, exchange, key, body, message) {
		c.Fatalf("the message %q was rejected", body)
	}
}

func (c *cell) publish(ch *amqp.Channel, queue string, bodies ...string) {
	c.Helper()
	for _, body := range bodies {
		c.publishWith(ch, "", queue, body, amqp.Publishing{})
	}
}

// get waits for the next message of a queue, and leaves it unacknowledged.
func (c *cell) get(ch *amqp.Channel, queue string) (delivery amqp.Delivery) {
	c.Helper()
	c.Await("a message in "+queue, func() any {
		d, found, err := ch.Get(queue, false)
		check(c, err)
		delivery = d
		return found
	}, "true")
	return delivery
}

// drain removes and returns the ready messages of a queue.
func (c *cell) drain(ch *amqp.Channel, queue string) (deliveries []amqp.Delivery) {
	c.Helper()
	for {
		d, found, err := ch.Get(queue, true)
		if check(c, err); !found {
			return deliveries
		}
		deliveries = append(deliveries, d)
	}
}

// collect returns a function that drains a queue, and returns the bodies of all messages that it has removed so far.
func (c *cell) collect(ch *amqp.Channel, queue string) func() []string {
	var all []amqp.Delivery
	return func() []string {
		all = append(all, c.drain(ch, queue)...)
		return bodies(all)
	}
}

func bodies(deliveries []amqp.Delivery) []string {
	return matrix.Describe(deliveries, func(d amqp.Delivery) string { return string(d.Body) })
}

// count returns a field of a queue in the management API, such as messages_ready, or the request's error.
func (c *cell) count(queue, field string) any {
	var fields map[string]any
	if err := c.run.cluster().API("GET", "guest:guest", "queues/%2F/"+queue, "", &fields); err != nil {
		return err
	}
	if fields[field] == nil {
		return "missing"
	}
	return fields[field]
}

// awaitCount waits for a count. AMQP does not confirm acknowledgments, so rows also use it to wait for these.
func (c *cell) awaitCount(queue, field, want string) {
	c.Helper()
	c.Await("count of "+field, func() any { return c.count(queue, field) }, want)
}

// readStream returns the messages of the row's stream before the end.
func (c *cell) readStream() (all []string) {
	c.Helper()
	ch := c.channel()
	check(c, ch.Qos(100, 0, false))
	for d := range nodes.Must(ch.ConsumeWithContext(c.Timeout(), c.name, "", false, false, false, false, amqp.Table{"x-stream-offset": "first"}))(c) {
		if string(d.Body) == end {
			return all
		}
		all = append(all, string(d.Body))
	}
	c.Fatalf("the stream has no end after %q", all)
	return nil
}
