package amqp091

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
)

// client is a hand that has said hello.
type client struct {
	*hand
	t *testing.T
}

func newClient(t *testing.T) *client {
	c := &client{newHand(t), t}
	c.feed(hello())
	c.said()
	return c
}

// says feeds methods on channel 1, and gives what is answered.
func (c *client) says(ms ...wire.Method) string {
	c.t.Helper()
	var b []byte
	for _, m := range ms {
		b = wire.AppendMethod(b, 1, m)
	}
	c.feed(b)
	return c.readAll()
}

// readAll takes the output as a socket does, and returns the names of its methods.
func (c *client) readAll() string {
	c.t.Helper()
	var all []byte
	for b := c.said(); len(b) > 0; b = c.said() {
		all = append(all, b...)
		c.Lock()
		c.conn.Drained(c.b.Now())
		c.Unlock()
		c.rest()
	}
	return methods(c.t, all)
}

// publishes sends a message to a queue, with an expiration unless that is "".
func (c *client) publishes(queue, expiration string) string {
	c.t.Helper()
	f := wire.Fields{}
	if expiration != "" {
		f.Flags, f.Expiration = wire.HasExpiration, []byte(expiration)
	}
	b := wire.AppendMethod(nil, 1, &wire.BasicPublish{RoutingKey: []byte(queue)})
	c.feed(wire.AppendContent(b, 1, f.Append(nil), []byte("body"), 131072))
	return c.readAll()
}

// passes lets time pass.
func (c *client) passes(d time.Duration) string {
	c.t.Helper()
	c.b.Advance(d)
	c.rest()
	return methods(c.t, c.said())
}

// has wants so many ready messages in a queue.
func (c *client) has(queue string, want uint32) {
	c.t.Helper()
	c.feed(wire.AppendMethod(nil, 1, &wire.QueueDeclare{Queue: queue, Passive: true}))
	var m wire.QueueDeclareOk
	if got := lastMethod(c.t, c.said(), &m); got != "QueueDeclareOk" || m.Messages != want {
		c.t.Errorf("queue %s has %d messages, wanted %d (%s)", queue, m.Messages, want, got)
	}
}

func (c *client) wants(got, want string) {
	c.t.Helper()
	if got != want {
		c.t.Errorf("got %q, wanted %q", got, want)
	}
}

// policy sets one for all queues.
func (c *client) policy(definition string) {
	c.t.Helper()
	p := topology.Policy{VHost: "/", Name: "p", Pattern: ".*", ApplyTo: "queues"}
	if err := json.Unmarshal([]byte(definition), &p.Definition); err != nil {
		c.t.Fatal(err)
	}
	front.UpdateOnLoop(c.b.Cluster(), func(tx *front.Tx) error { return topology.SetPolicy(c.b.Cluster(), tx, p) }, func(error) {})
	c.rest()
}

// kinds are the arguments of a classic and of a quorum queue.
func kinds(more func(wire.Table) wire.Table) map[string]wire.Table {
	all := map[string]wire.Table{}
	for _, kind := range []string{topology.Classic, topology.Quorum} {
		all[kind] = more(wire.Table(nil).PutString("x-queue-type", kind))
	}
	return all
}

func same(t wire.Table) wire.Table { return t }

func TestAMessageThatExpiresAtOnceReachesWhoWaitsForIt(t *testing.T) {
	for kind, args := range kinds(same) {
		t.Run(kind, func(t *testing.T) {
			c := newClient(t)
			c.says(&wire.QueueDeclare{Queue: "q", Durable: true, Arguments: args})
			c.publishes("q", "0")
			c.has("q", 0)
			c.says(&wire.BasicConsume{Queue: "q", Tag: "t"})
			c.wants(c.publishes("q", "0"), "Deliver")
			c.wants(c.says(&wire.BasicNack{DeliveryTag: 1, Requeue: true}), "") // it isn't delivered again
			c.has("q", 0)
		})
	}
}

func TestAQueueWithoutTimeToLiveTakesNothingBack(t *testing.T) {
	for _, by := range []string{"argument", "policy"} {
		t.Run(by, func(t *testing.T) {
			c := newClient(t)
			args := wire.Table(nil)
			if by == "policy" {
				c.policy(`{"message-ttl": 0}`)
			} else {
				args = args.PutInt("x-message-ttl", 0)
			}
			c.says(&wire.QueueDeclare{Queue: "q", Arguments: args}, &wire.BasicConsume{Queue: "q", Tag: "t"})
			c.wants(c.publishes("q", ""), "Deliver")
			c.wants(c.says(&wire.BasicReject{DeliveryTag: 1, Requeue: true}), "")
			c.has("q", 0)
		})
	}
}

func TestAPolicysTimeToLiveHoldsForWhatIsPublishedLater(t *testing.T) {
	for kind, args := range kinds(same) {
		t.Run(kind, func(t *testing.T) {
			c := newClient(t)
			own := args.PutInt("x-message-ttl", 10_000)
			c.says(&wire.QueueDeclare{Queue: "q", Durable: true, Arguments: args},
				&wire.QueueDeclare{Queue: "own", Durable: true, Arguments: own},
				&wire.QueueDeclare{Queue: "dead", Durable: true, Arguments: args.PutInt("x-message-ttl", 0).
					PutString("x-dead-letter-exchange", "").PutString("x-dead-letter-routing-key", "q")})
			c.publishes("q", "")
			c.publishes("own", "")
			c.passes(2 * time.Second)
			c.policy(`{"message-ttl": 1000}`)
			c.passes(2 * time.Second)
			c.has("q", 1)
			c.has("own", 1)
			for _, q := range []string{"q", "own", "dead"} {
				c.publishes(q, "")
			}
			c.has("q", 3)
			c.has("own", 2)
			c.policy(`{"max-length": 100}`) // those keep the time that they were given
			c.passes(2 * time.Second)
			c.has("q", 1)
			c.has("own", 1)
			c.passes(5 * time.Second)
			c.has("own", 0)
		})
	}
}

func TestAnEmptyQueueTakesAPolicysTimeToLiveAsItsOwn(t *testing.T) {
	c := newClient(t)
	dates := func(name string, want bool) {
		t.Helper()
		if got := c.conn.(*conn).f.View().Queue("/", name).Dates(); got != want {
			t.Errorf("messages of %s must say when they expire: %v", name, got)
		}
	}
	c.says(&wire.QueueDeclare{Queue: "empty"}, &wire.QueueDeclare{Queue: "full"})
	c.publishes("full", "")
	c.policy(`{"message-ttl": 1000}`)
	c.says(&wire.QueueDeclare{Queue: "later"})
	dates("empty", false)
	dates("later", false)
	dates("full", true)
	c.says(&wire.BasicGet{Queue: "full", NoAck: true})
	c.has("full", 0)
	dates("full", false)
	c.publishes("full", "")
	c.passes(2 * time.Second)
	c.has("full", 0)
	c.policy(`{"max-length": 100}`)
	c.publishes("full", "")
	c.passes(2 * time.Second)
	c.has("full", 1)
}

func TestALengthOfZeroKeepsNothing(t *testing.T) {
	for name, set := range map[string]func(wire.Table) wire.Table{
		"length": func(t wire.Table) wire.Table { return t.PutInt("x-max-length", 0) },
		"bytes":  func(t wire.Table) wire.Table { return t.PutInt("x-max-length-bytes", 0) },
		"policy": same,
	} {
		for kind, args := range kinds(set) {
			t.Run(name+" "+kind, func(t *testing.T) {
				c := newClient(t)
				if name == "policy" {
					c.policy(`{"max-length": 0}`)
				}
				c.says(&wire.QueueDeclare{Queue: "q", Durable: true, Arguments: args})
				c.publishes("q", "")
				c.has("q", 0)
				c.says(&wire.BasicConsume{Queue: "q", Tag: "t"})
				c.wants(c.publishes("q", ""), "Deliver")
				refuses := args.PutString("x-overflow", "reject-publish")
				c.says(&wire.QueueDeclare{Queue: "refuses", Durable: true, Arguments: refuses}, &wire.ConfirmSelect{})
				c.wants(c.publishes("refuses", ""), "Nack")
			})
		}
	}
}

func TestDeclaringAQueueRenewsItsLease(t *testing.T) {
	c := newClient(t)
	lease := wire.Table(nil).PutInt("x-expires", 3000)
	c.says(&wire.QueueDeclare{Queue: "active", Arguments: lease}, &wire.QueueDeclare{Queue: "passive", Arguments: lease})
	c.publishes("active", "")
	for range 4 {
		c.passes(2 * time.Second)
		c.says(&wire.QueueDeclare{Queue: "active", Arguments: lease, NoWait: true})
		c.has("passive", 0)
	}
	c.has("active", 1)
	c.passes(4 * time.Second)
	c.wants(c.says(&wire.QueueDeclare{Queue: "active", Passive: true}),
		"ChannelClose NOT_FOUND - no queue 'active' in vhost '/'")
}

func TestTheTimeToAcknowledgeIsThatOfPolicyAndQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t)
		c.says(&wire.QueueDeclare{Queue: "q"}, &wire.BasicConsume{Queue: "q", Tag: "t"},
			&wire.QueueDeclare{Queue: "long", Arguments: wire.Table(nil).PutInt("x-consumer-timeout", 7_200_000)},
			&wire.BasicConsume{Queue: "long", Tag: "l"})
		c.publishes("long", "")
		c.wants(c.passes(time.Hour), "")
		c.wants(c.says(&wire.BasicAck{DeliveryTag: 1}), "")
		c.publishes("q", "")
		c.passes(time.Minute)
		c.policy(`{"consumer-timeout": 90000}`) // it holds for consumers that are there
		synctest.Wait()
		c.wants(c.passes(20*time.Second), "")
		c.wants(c.passes(20*time.Second), "ChannelClose PRECONDITION_FAILED - delivery acknowledgement on channel 1 "+
			"timed out. Timeout value used: 90000 ms. This timeout value can be configured, see consumers doc guide "+
			"to learn more")
	})
}

// reads takes what was written, as a socket does.
func (c *client) reads() int {
	b := c.said()
	c.Lock()
	c.conn.Drained(c.b.Now())
	c.Unlock()
	c.rest()
	return len(b)
}

func TestLargeMessagesFollowEachOther(t *testing.T) {
	c := newClient(t)
	c.says(&wire.QueueDeclare{Queue: "q"})
	for range 3 {
		b := wire.AppendMethod(nil, 1, &wire.BasicPublish{RoutingKey: []byte("q")})
		c.feed(wire.AppendContent(b, 1, wire.NoProperties, make([]byte, 4<<20), 131072))
	}
	c.feed(wire.AppendMethod(nil, 1, &wire.BasicConsume{Queue: "q", Tag: "t", NoAck: true}))
	got := 0
	for range 3 {
		got += c.reads()
	}
	if got < 12<<20 {
		t.Errorf("%d bytes came", got)
	}
}

func TestAConsumerThatStopsReadingIsSentAWindow(t *testing.T) {
	c := newClient(t)
	c.says(&wire.QueueDeclare{Queue: "q"}, &wire.BasicConsume{Queue: "q", Tag: "t", NoAck: true})
	publish := func(n int) {
		for range n {
			b := wire.AppendMethod(nil, 1, &wire.BasicPublish{RoutingKey: []byte("q")})
			c.feed(wire.AppendContent(b, 1, wire.NoProperties, make([]byte, 100<<10), 131072))
		}
	}
	for range 100 { // it reads
		publish(2)
		c.reads()
		c.b.Advance(50 * time.Millisecond)
		c.rest()
	}
	publish(100) // and stops
	if n := len(c.said()); n > 3*model.WindowBytes {
		t.Errorf("%d bytes wait for it", n)
	}
}
