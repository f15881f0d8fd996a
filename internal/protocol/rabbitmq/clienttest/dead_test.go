package clienttest

import (
	"sync"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rabbitmq/amqp091"
)

// behind is a seam whose node may lag: it is told of what is changed through it, and learns
// that only when it asks what was agreed, or cannot ask at all.
type behind struct {
	*fronttest.Broker

	mu      sync.Mutex // guards all below
	lags    bool
	cut     bool
	changes []core.Change
}

type behindCluster struct {
	front.Cluster
	b *behind
}

func (b *behind) Cluster() front.Cluster { return behindCluster{b.Broker.Cluster(), b} }

func (c behindCluster) SyncFor(_ core.StreamID, done func(error)) { c.Sync(done) }

func (c behindCluster) Put(changes []core.Change, done func(core.Revision, error)) {
	c.b.mu.Lock()
	defer c.b.mu.Unlock()
	if !c.b.lags {
		c.Cluster.Put(changes, done)
		return
	}
	c.b.changes = append(c.b.changes, changes...)
	c.Cluster.Put(nil, done)
}

func (c behindCluster) Sync(done func(error)) {
	c.b.mu.Lock()
	defer c.b.mu.Unlock()
	if c.b.cut {
		return
	}
	changes := c.b.changes
	c.b.lags, c.b.changes = false, nil
	c.Cluster.Put(changes, func(core.Revision, error) { c.Cluster.Sync(done) })
}

func (b *behind) set(lags, cut bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lags, b.cut = lags, cut
}

// TestARejectedMessageIsRoutedAtOnce: who rejected it may look for it a moment later, as
// clients of RabbitMQ do, so its way does not lead through another node.
func TestARejectedMessageIsRoutedAtOnce(t *testing.T) {
	b := &behind{Broker: fronttest.New(fronttest.RealTime())}
	ch := houseOnSeam(t, b, b.Broker, amqp091.Options{}).channel()
	declare(t, ch, "grave", nil)
	declare(t, ch, "q", table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "grave"})
	publish(t, ch, "", "q", "x")
	d := mustGet(t, ch, "q")
	b.set(false, true)
	ok(t, d.Reject(false))
	ok(t, mustGet(t, ch, "grave").Ack(false))
	b.set(false, false)
}

// TestADeadLetterIsNotDroppedByANodeThatLags: what it goes to may be new.
func TestADeadLetterIsNotDroppedByANodeThatLags(t *testing.T) {
	b := &behind{Broker: fronttest.New(fronttest.RealTime())}
	ch := houseOnSeam(t, b, b.Broker, amqp091.Options{}).channel()
	ok(t, ch.ExchangeDeclare("dlx", "fanout", true, false, false, false, nil))
	declare(t, ch, "grave", nil)
	declare(t, ch, "q", table{"x-dead-letter-exchange": "dlx"})
	publish(t, ch, "", "q", "x")
	d := mustGet(t, ch, "q")
	b.set(true, false)
	ok(t, ch.QueueBind("grave", "", "dlx", false, nil))
	ok(t, d.Reject(false))
	ok(t, mustGet(t, ch, "grave").Ack(false))
}

func TestPipelinedMessagesFollowABindingThatTheNodeHasNotApplied(t *testing.T) {
	b := &behind{Broker: fronttest.New(fronttest.RealTime())}
	ch := houseOnSeam(t, b, b.Broker, amqp091.Options{}).channel()
	declare(t, ch, "q", nil)
	for _, key := range []string{"first", "second"} { // the first synchronization must not count for the second key
		b.set(true, false)
		ok(t, ch.QueueBind("q", key, "amq.direct", false, nil))
		for range 20 {
			publish(t, ch, "amq.direct", key, key)
			publish(t, ch, "amq.direct", "unbound", "dropped")
		}
		for range 20 {
			if d := mustGet(t, ch, "q"); string(d.Body) != key {
				t.Fatalf("got message %q, want %q", d.Body, key)
			}
		}
	}
}
