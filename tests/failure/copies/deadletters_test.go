//go:build full

package copies

import (
	"slices"

	amqp "github.com/rabbitmq/amqp091-go"
)

// rejectTwo declares the row's queue with the strategy at-least-once, and rejects two messages in it.
func (c *cell) rejectTwo(ch *amqp.Channel, exchange, key string) {
	c.Helper()
	c.declare(ch, c.name, amqp.Table{"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish",
		"x-dead-letter-exchange": exchange, "x-dead-letter-routing-key": key})
	c.publish(ch, c.name, "first", "second")
	for range 2 {
		check(c, c.get(ch, c.name).Reject(false))
	}
	c.awaitCount(c.name, "messages_unacknowledged", "0")
	c.publish(ch, c.name, "ready") // commits the rejections before it
}

// awaitDeadLetters waits for messages in any order, because the retries of dead letters can overtake each other.
func (c *cell) awaitDeadLetters(result string, received func() []string, want string) {
	c.Helper()
	c.Await(result, func() any { return slices.Sorted(slices.Values(received())) }, want)
}

// deadLettersWithoutRoute creates the dead-letter queue only after the copy.
func deadLettersWithoutRoute(c *cell) {
	target := c.name + "-target"
	c.rejectTwo(c.channel(), "", target)
	c.copy()
	c.awaitCount(c.name, "messages", "3")
	ch := c.channel()
	c.declare(ch, target, nil)
	c.awaitDeadLetters("dead letters", c.collect(ch, target), "first, second")
	c.Expect("ready messages", bodies(c.drain(ch, c.name)), "ready")
}

// deadLettersForFullQueue has dead letters that one of their two targets has stored. The other one is full until
// after the copy.
func deadLettersForFullQueue(c *cell) {
	ch, full, other := c.channel(), c.name+"-full-classic", c.name+"-other"
	check(c, ch.ExchangeDeclare(c.name, "fanout", true, false, false, false, nil))
	c.declare(ch, full, amqp.Table{"x-max-length": 2, "x-overflow": "reject-publish"})
	c.declare(ch, other, nil)
	c.publish(ch, full, "older", "older")
	check(c, ch.QueueBind(full, "", c.name, false, nil))
	check(c, ch.QueueBind(other, "", c.name, false, nil))
	c.rejectTwo(ch, c.name, "")
	c.awaitDeadLetters("other queue", c.collect(ch, other), "first, second")
	c.publish(ch, other, "marker") // commits the removal of the two
	c.copy()

	c.awaitCount(c.name, "messages", "3")
	ch = c.channel()
	c.awaitDeadLetters("full queue", c.collect(ch, full), "first, older, older, second")
	c.Expect("ready messages", bodies(c.drain(ch, c.name)), "ready")
	c.Await("waiting dead letters", func() any { return c.count(c.name, "messages") }, "0")
	c.awaitDeadLetters("other queue", c.collect(ch, other), "marker")
}
