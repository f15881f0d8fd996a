//go:build full

package copies

import (
	"fmt"
	"slices"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/internal/drill/mqttclient"
)

// window is the number of unacknowledged messages that a subscriber gets. It is the default of mqtt.prefetch.
const window = 10

// durableSubscriber is an offline subscriber of the key NAME.commands, whose queue has a policy and dead letters.
type durableSubscriber struct {
	c     *cell
	queue string
	fail  func()                 // connects, receives a window of messages, and leaves without acknowledging them
	read  func() func() []string // connects, and returns a query for its messages
}

type subscriberKind func(c *cell, definition map[string]any) *durableSubscriber

// setPolicy applies a policy to a queue that does not exist yet, and declares the queue for its dead letters.
func (c *cell) setPolicy(queue string, definition map[string]any) {
	c.Helper()
	c.declare(c.channel(), c.name+"-dead", nil)
	definition["dead-letter-exchange"], definition["dead-letter-routing-key"] = "", c.name+"-dead"
	c.api("PUT", "policies/%2F/"+c.name, map[string]any{"pattern": `^(?!amq\.)` + queue + "$", "apply-to": "queues", "definition": definition})
}

func mqttSubscriber(c *cell, definition map[string]any) *durableSubscriber {
	d := c.device("subscriber")
	c.setPolicy(d.queue(), definition)
	d.connect().subscribe("commands", 1).conn.Disconnect()
	return &durableSubscriber{c: c, queue: d.queue(),
		fail: func() {
			careless := c.device("subscriber")
			careless.Drop = func(kind mqttclient.PacketType) bool { // connect would reset lose
				careless.seen[kind].Add(1)
				return kind == mqttclient.Publish
			}
			careless.connect().awaitPackets(mqttclient.Publish, window)
			careless.conn.Disconnect()
		},
		read: func() func() []string { return d.connect().received }}
}

func stompSubscriber(c *cell, definition map[string]any) *durableSubscriber {
	kind := "quorum"
	if definition["overflow"] == "reject-publish-dlx" { // only classic queues have it
		kind, definition["ha-mode"] = "classic", "all"
	}
	c.setPolicy(c.name, definition)
	subscribe := func(headers ...string) *stompSession {
		return c.stompSession("/").request("SUBSCRIBE", "", append(headers, "id:1", "destination:/topic/"+c.name+".commands",
			"durable:true", "auto-delete:false", "x-queue-type:"+kind, "x-queue-name:"+c.name)...)
	}
	subscribe().request("DISCONNECT", "")
	return &durableSubscriber{c: c, queue: c.name,
		fail: func() {
			s := subscribe("ack:client", fmt.Sprint("prefetch-count:", window))
			c.Await("unacknowledged messages", func() any { return len(s.received()) }, fmt.Sprint(window))
			s.request("DISCONNECT", "")
		},
		read: func() func() []string { return subscribe().received }}
}

// send publishes messages, and returns those that were confirmed.
func (s *durableSubscriber) send(bodies ...string) []string {
	ch := s.c.channel()
	return slices.DeleteFunc(bodies, func(body string) bool {
		return !s.c.tryPublish(ch, "amq.topic", s.c.name+".commands", body, amqp.Publishing{})
	})
}

// awaitDeadLetterCount waits until dead letters are committed. It leaves a message "-" behind them.
func (s *durableSubscriber) awaitDeadLetterCount(n int) {
	s.c.awaitCount(s.c.name+"-dead", "messages", fmt.Sprint(n))
	s.c.publish(s.c.channel(), s.c.name+"-dead", "-")
}

func (s *durableSubscriber) expect(messages, deadLetters string) {
	c := s.c
	// A new leader applies a length limit only after it has served its consumers, so the subscriber must come later.
	c.awaitDeadLetters("dead letters", c.collect(c.channel(), c.name+"-dead"), deadLetters)
	received := s.read()
	c.Await("messages", func() any { return received() }, messages)
}

// deliveryLimitPolicy expects only the messages that a subscriber was sent to reach the limit.
func deliveryLimitPolicy(kind subscriberKind) func(*cell) {
	return func(c *cell) {
		s := kind(c, map[string]any{"delivery-limit": 0})
		s.send(slices.Repeat([]string{"first"}, window)...)
		s.send(slices.Repeat([]string{"second"}, window)...)
		s.send("unsent")
		s.fail()
		s.awaitDeadLetterCount(window)
		s.send("later") // commits the removal of the dead letters
		c.copy()
		s.fail()
		s.expect("unsent, later", "-"+strings.Repeat(", first", window)+strings.Repeat(", second", window))
	}
}

// lengthPolicy publishes "a" to "c" before the copy and "d" after it, to a queue with room for two messages.
func lengthPolicy(kind subscriberKind, overflow, confirmed, messages, deadLetters string) func(*cell) {
	return func(c *cell) {
		s := kind(c, map[string]any{"max-length": 2, "overflow": overflow})
		before := s.send("a", "b", "c")
		s.awaitDeadLetterCount(min(strings.Count(deadLetters, ","), 1))
		c.copy()
		c.Expect("confirmed messages", append(before, s.send("d")...), confirmed)
		s.expect(messages, deadLetters)
	}
}

func dropHeadPolicy(kind subscriberKind) func(*cell) {
	return lengthPolicy(kind, "drop-head", "a, b, c, d", "c, d", "-, a, b")
}

func rejectPublishPolicy(kind subscriberKind) func(*cell) {
	return lengthPolicy(kind, "reject-publish", "a, b", "a, b", "-")
}

func ttlPolicy(kind subscriberKind) func(*cell) {
	return func(c *cell) {
		s := kind(c, map[string]any{"message-ttl": delay.Milliseconds()})
		due := c.startTimer(func() { s.send("expired") })
		c.copy()
		c.awaitDelayed(due, c.collect(c.channel(), c.name+"-dead"), "expired")
		received := s.read()
		s.send("fresh")
		c.Await("messages", func() any { return received() }, "fresh")
	}
}

// mqttRetainedBeyondLimit has a session with a full queue, which is in the middle of more retained messages than fit.
func mqttRetainedBeyondLimit(c *cell) {
	const total = window + 2
	hub, publisher := c.device("hub"), c.device("publisher").connect()
	c.setPolicy(hub.queue(), map[string]any{"max-length": 2})
	for i := range total {
		publisher.retain(fmt.Sprint("config/", i), "config")
	}
	hub.connect().subscribe("commands", 1).lose.Store(uint32(mqttclient.Publish))
	hub.subscribe("config/+", 1).awaitPackets(mqttclient.Publish, window)
	hub.conn.Disconnect()
	c.awaitCount(hub.queue(), "consumers", "0")
	publisher.publish("commands", "a", 1)
	publisher.publish("commands", "b", 1)
	c.copy()
	hub.connect()
	c.Await("messages", func() any { return slices.Sorted(slices.Values(hub.received())) }, "a, b"+strings.Repeat(", config", total))
}

// mqttRefusedMessage has a QoS 2 message that one queue has stored, and that its publisher must repeat for a full one.
func mqttRefusedMessage(c *cell) {
	full, other, till := c.device("full"), c.device("other"), c.device("till")
	c.setPolicy(full.queue(), map[string]any{"max-length": 1, "overflow": "reject-publish"})
	full.connect().subscribe("orders", 2).conn.Disconnect()
	other.connect().subscribe("orders", 2).conn.Disconnect()
	c.awaitCount(full.queue(), "consumers", "0")
	till.V311 = true
	till.connect().publish("orders", "stored", 2)
	till.Publish(mqttclient.Message{Topic: c.name + "/orders", Payload: []byte("refused"), QoS: 2}, func(error) {})
	c.Await("the refusal has closed the connection", func() any { return till.conn.Closed() }, "true")
	c.copy()
	c.Await("messages of the full queue", full.connect().messages, "stored")
	till.connect()
	c.Await("messages after the repetition", full.messages, "stored, refused")
	till.publish("orders", "after", 2)
	c.Await("messages of the other queue", other.connect().messages, "stored, refused, after")
}
