//go:build full

package copies

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"trine/tests/support/matrix"
	"trine/tests/support/nodes"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
)

// acknowledgments leaves gaps in a queue, and one message with its consumer.
func acknowledgments(c *cell) {
	consumer := c.channel()
	c.declare(consumer, c.name, nil)
	c.publish(consumer, c.name, "acknowledged", "unacknowledged", "acknowledged", "ready")
	for range 3 {
		if d := c.get(consumer, c.name); string(d.Body) == "acknowledged" {
			check(c, d.Ack(false))
		}
	}
	c.awaitCount(c.name, "messages", "2")
	c.publish(consumer, c.name, "last") // commits the acknowledgments before it
	c.copy()
	_ = consumer.Close() // the copy may have closed it
	c.awaitCount(c.name, "messages_ready", "3")
	deliveries := c.drain(c.channel(), c.name)
	c.Expect("messages", bodies(deliveries), "unacknowledged, ready, last")
	c.Expect("redelivered", len(deliveries) > 0 && deliveries[0].Redelivered, "true")
}

// routedMessage expects a message to keep its origin and properties, and its exchange to keep routing.
func routedMessage(c *cell) {
	ch := c.channel()
	c.declare(ch, c.name, nil)
	check(c, ch.ExchangeDeclare(c.name, "topic", true, false, false, false, nil))
	check(c, ch.QueueBind(c.name, "order.*", c.name, false, nil))
	message := amqp.Publishing{Headers: amqp.Table{"n": int64(1) << 60}, MessageId: "id", UserId: "guest", Timestamp: time.Unix(1000, 0)}
	c.publishWith(ch, c.name, "order.new", "before", message)
	c.copy()
	c.awaitCount(c.name, "messages_ready", "1")
	ch = c.channel()
	c.publishWith(ch, c.name, "invoice.new", "unbound", message)
	c.publishWith(ch, c.name, "order.paid", "after", message)
	const properties = " 1152921504606846976 id guest 1000"
	c.Expect("messages", matrix.Describe(c.drain(ch, c.name), func(d amqp.Delivery) string {
		return fmt.Sprintf("%s %s %s %d %s %s %d", d.Body, d.Exchange, d.RoutingKey, d.Headers["n"], d.MessageId, d.UserId, d.Timestamp.Unix())
	}), "before "+c.name+" order.new"+properties+", after "+c.name+" order.paid"+properties)
}

func queueCreator(c *cell) {
	c.declare(c.channel(), c.name, nil)
	c.copy()
	c.Await("queues of the user", func() any {
		var page struct{ Items []struct{ Name string } }
		if err := c.run.cluster().API("GET", "guest:guest", "users/guest/queues?page=1&name="+c.name, "", &page); err != nil {
			return err
		}
		return len(page.Items)
	}, "1")
}

func priorities(c *cell) {
	ch, arguments := c.channel(), amqp.Table{}
	if strings.Contains(c.name, "classic") {
		arguments["x-max-priority"] = 9
	}
	c.declare(ch, c.name, arguments)
	publish := func(ch *amqp.Channel, when string, priorities ...uint8) {
		for _, priority := range priorities {
			c.publishWith(ch, "", c.name, fmt.Sprint(priority, " ", when), amqp.Publishing{Priority: priority})
		}
	}
	publish(ch, "before", 1, 9, 5, 8)
	check(c, c.get(ch, c.name).Ack(false))
	publish(ch, "before", 2)
	c.copy()
	ch = c.channel()
	c.awaitCount(c.name, "messages_ready", "4")
	publish(ch, "after", 5, 7)
	c.Expect("messages", bodies(c.drain(ch, c.name)), "8 before, 7 after, 5 before, 5 after, 2 before, 1 before")
}

func messageTTL(c *cell) {
	c.expectExpiry(time.Hour, func(ch *amqp.Channel) {
		c.publishWith(ch, "", c.name, "short", amqp.Publishing{Expiration: fmt.Sprint(delay.Milliseconds())})
		c.publish(ch, c.name, "long")
	}, func(*amqp.Channel) {})
}

func queueTTL(c *cell) {
	c.expectExpiry(delay, func(ch *amqp.Channel) { c.publish(ch, c.name, "short") },
		func(ch *amqp.Channel) { c.publish(ch, c.name, "long") })
}

// removedTTL has a message that keeps the TTL of a policy that is deleted.
func removedTTL(c *cell) {
	c.administer("policy", "set", c.name, "--pattern", c.name+"$", "--definition", fmt.Sprint("message-ttl=", delay.Milliseconds()))
	c.expectExpiry(time.Hour, func(ch *amqp.Channel) {
		c.publish(ch, c.name, "short")
		check(c, c.run.source.API("DELETE", "guest:guest", "policies/%2F/"+c.name, "", nil))
		c.awaitCount(c.name, "effective_policy_definition", "map[]")
	}, func(ch *amqp.Channel) { c.publish(ch, c.name, "long") })
}

// backlogBeforeTTL has a message that arrived before a policy set a TTL, which therefore does not apply to it.
func backlogBeforeTTL(c *cell) {
	ch := c.channel()
	c.declare(ch, c.name, nil)
	c.publish(ch, c.name, "kept")
	c.administer("policy", "set", c.name, "--pattern", c.name, "--definition", "message-ttl=500")
	c.Await("message-ttl", func() any { return c.count(c.name, "effective_policy_definition") }, "map[message-ttl:500]")
	time.Sleep(time.Second) // the queue applies a policy in the background
	c.publish(ch, c.name, "expires")
	time.Sleep(time.Second)
	c.awaitCount(c.name, "messages", "1")
	c.copy()
	time.Sleep(time.Second)
	c.Expect("messages", bodies(c.drain(c.channel(), c.name)), "kept")
}

// expectExpiry expects the message "short" to expire at its original time, and not after another full TTL. The two
// functions publish before the copy and at that time.
func (c *cell) expectExpiry(ttl time.Duration, before, after func(*amqp.Channel)) {
	ch, expired := c.channel(), c.name+"-expired"
	c.declare(ch, expired, nil)
	c.declare(ch, c.name, amqp.Table{"x-message-ttl": ttl.Milliseconds(), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": expired})
	due := c.startTimer(func() { before(ch) })
	c.copy()
	ch = c.channel()
	time.Sleep(time.Until(due.latest))
	after(ch)
	first := c.get(ch, c.name)
	c.Expect("first message", string(first.Body), "long")
	if string(first.Body) == "short" { // an exception allows this
		check(c, first.Nack(false, true))
	}
	received := c.collect(ch, expired)
	c.awaitDelayed(due, func() []string {
		return slices.DeleteFunc(received(), func(body string) bool { return body == "long" })
	}, "short")
}

// lengthLimit expects the size of the copied messages to count toward the limit.
func lengthLimit(c *cell) {
	ch := c.channel()
	c.declare(ch, c.name, amqp.Table{"x-max-length-bytes": 12})
	c.publish(ch, c.name, "aaaa", "bbbb", "cccc", "dddd")
	c.awaitCount(c.name, "messages", "3")
	c.copy()
	ch = c.channel()
	c.awaitCount(c.name, "messages_ready", "3")
	c.publish(ch, c.name, "eeee")
	c.Await("messages after another one", func() any {
		return nodes.Must(ch.QueueDeclarePassive(c.name, true, false, false, false, nil))(c).Messages
	}, "3")
	c.Expect("messages", bodies(c.drain(ch, c.name)), "cccc, dddd, eeee")
}

// singleActiveConsumer has two consumers on different nodes, and one queue in which each of them is active. Consumers
// that the copy has disconnected subscribe again in their original order.
func singleActiveConsumer(c *cell) {
	queues := []string{c.name + "-0", c.name + "-1"}
	received := make(chan string, 10)
	var channels [2]*amqp.Channel
	subscribe := func() {
		channels = [2]*amqp.Channel{c.channelAt(0), c.channelAt(1)}
		for i, queue := range queues {
			c.declare(channels[i], queue, amqp.Table{"x-single-active-consumer": true})
			for n, role := range []string{"first", "second"} {
				deliveries := nodes.Must(channels[(i+n)%2].Consume(queue, "", false, false, false, false, nil))(c)
				go func() { // ends with the connection
					for d := range deliveries {
						if d.Ack(false) == nil && !d.Redelivered {
							received <- role
						}
					}
				}()
				c.awaitCount(queue, "consumers", fmt.Sprint(n+1))
			}
		}
	}
	expectReceivers := func() {
		var roles []string
		for _, queue := range queues {
			c.publish(channels[0], queue, "message")
			select {
			case role := <-received:
				roles = append(roles, role)
			case <-c.Timeout().Done():
				roles = append(roles, "none")
			}
			c.awaitCount(queue, "messages", "0")
		}
		c.Expect("active consumers", roles, "first, first")
	}
	subscribe()
	expectReceivers()
	c.copy()
	if channels[0].Qos(0, 0, false) != nil || channels[1].Qos(0, 0, false) != nil {
		for _, ch := range channels {
			_ = ch.Close() // at least one is closed already
		}
		for _, queue := range queues {
			c.awaitCount(queue, "consumers", "0")
		}
		subscribe()
	}
	for _, queue := range queues {
		c.awaitCount(queue, "consumers", "2")
	}
	expectReceivers()
}

// deliveryCount uses up part of a message's delivery limit.
func deliveryCount(c *cell) {
	ch := c.channel()
	c.declare(ch, c.name, amqp.Table{"x-delivery-limit": 3})
	c.publish(ch, c.name, "poison")
	for range 2 {
		check(c, c.get(ch, c.name).Reject(true))
	}
	c.awaitCount(c.name, "messages_ready", "1")
	c.publish(ch, c.name, end) // commits the returns before it
	c.copy()
	ch = c.channel()
	c.awaitCount(c.name, "messages_ready", "2")
	var counts []string
	for range 10 {
		d := c.get(ch, c.name)
		if string(d.Body) == end {
			break
		}
		count, _ := d.Headers["x-delivery-count"].(int64)
		counts = append(counts, fmt.Sprint(count))
		check(c, d.Reject(true))
		c.awaitCount(c.name, "messages_unacknowledged", "0")
	}
	c.Expect("delivery counts", counts, "2, 3")
}

// returnedMessages returns two messages against their order, with annotations that an AMQP 1.0 consumer has added.
func returnedMessages(c *cell) {
	ch := c.channel()
	c.declare(ch, c.name, nil)
	c.publish(ch, c.name, "first", "second")
	conn := nodes.Must(amqp10.Dial(c.Timeout(), "amqp://"+c.run.source.Hosts[0],
		&amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest")}))(c)
	defer conn.Close()
	session := nodes.Must(conn.NewSession(c.Timeout(), nil))(c)
	receiver := nodes.Must(session.NewReceiver(c.Timeout(), "/queues/"+c.name, &amqp10.ReceiverOptions{Credit: -1}))(c)
	check(c, receiver.IssueCredit(2))
	messages := []*amqp10.Message{nodes.Must(receiver.Receive(c.Timeout(), nil))(c), nodes.Must(receiver.Receive(c.Timeout(), nil))(c)}
	for i, m := range slices.Backward(messages) {
		check(c, receiver.ModifyMessage(c.Timeout(), m, &amqp10.ModifyMessageOptions{Annotations: amqp10.Annotations{"x-note": fmt.Sprint("note-", i)}}))
		c.awaitCount(c.name, "messages_ready", fmt.Sprint(len(messages)-i))
	}
	check(c, conn.Close())
	c.publish(ch, c.name, "third") // commits the returns before it
	c.copy()
	c.awaitCount(c.name, "messages_ready", "3")
	deliveries := c.drain(c.channel(), c.name)
	c.Expect("messages", bodies(deliveries), "second, first, third")
	c.Expect("annotations", matrix.Describe(deliveries, func(d amqp.Delivery) string { return fmt.Sprint(d.Headers["x-note"]) }), "note-1, note-0, <nil>")
}

func delayedRetry(c *cell) {
	ch := c.channel()
	c.declare(ch, c.name, amqp.Table{"x-delayed-retry-type": "all", "x-delayed-retry-min": time.Hour.Milliseconds()})
	c.publish(ch, c.name, "failed")
	check(c, c.get(ch, c.name).Reject(true))
	c.awaitCount(c.name, "messages_delayed", "1")
	c.publish(ch, c.name, "ready")
	c.copy()
	c.awaitCount(c.name, "messages", "2")
	c.Expect("ready messages", bodies(c.drain(c.channel(), c.name)), "ready")
}

func delayedExchange(c *cell) {
	ch := c.channel()
	c.declare(ch, c.name, nil)
	check(c, ch.ExchangeDeclare(c.name, "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "direct"}))
	check(c, ch.QueueBind(c.name, "key", c.name, false, nil))
	due := c.startTimer(func() {
		c.publishWith(ch, c.name, "key", "long", amqp.Publishing{Headers: amqp.Table{"x-delay": time.Hour.Milliseconds()}})
		c.publishWith(ch, c.name, "key", "short", amqp.Publishing{Headers: amqp.Table{"x-delay": delay.Milliseconds()}})
	})
	c.copy()
	c.awaitDelayed(due, c.collect(c.channel(), c.name), "short")
}

// recentHistory expects an exchange to give its last messages to a queue that is bound after the copy.
func recentHistory(c *cell) {
	ch, late := c.channel(), c.name+"-late"
	check(c, ch.ExchangeDeclare(c.name, "x-recent-history", true, false, false, false, amqp.Table{"x-recent-history-length": int32(2)}))
	c.declare(ch, c.name, nil)
	check(c, ch.QueueBind(c.name, "", c.name, false, nil))
	for _, body := range []string{"first", "second", "third"} {
		c.publishWith(ch, c.name, "", body, amqp.Publishing{})
	}
	c.copy()
	ch = c.channel()
	c.declare(ch, late, nil)
	check(c, ch.QueueBind(late, "", c.name, false, nil))
	received := c.collect(ch, late)
	c.Await("history", func() any { return received() }, "second, third")
}
