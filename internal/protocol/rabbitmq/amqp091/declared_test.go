package amqp091

import (
	"bytes"
	"io"
	"log/slog"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
)

// overtaken is a core to which a policy comes from elsewhere just before a queue.
type overtaken struct {
	*fronttest.Broker
	policy topology.Policy
}

func (o overtaken) Cluster() front.Cluster { return overtakenCluster{o.Broker.Cluster(), o.policy} }

type overtakenCluster struct {
	front.Cluster
	policy topology.Policy
}

func (c overtakenCluster) Put(changes []core.Change, done func(core.Revision, error)) {
	if changes[0].Define == nil {
		c.Cluster.Put(changes, done)
		return
	}
	front.UpdateOnLoop(c.Cluster, func(tx *front.Tx) error { return topology.SetPolicy(c, tx, c.policy) },
		func(error) { c.Cluster.Put(changes, done) })
}

// TestAPolicyThatOvertookAQueueIsAppliedToIt: the declaring node did not know the policy,
// and who applied the policy did not know the queue.
func TestAPolicyThatOvertookAQueueIsAppliedToIt(t *testing.T) {
	b := fronttest.New()
	t.Cleanup(b.Close)
	limit := topology.Policy{VHost: "/", Name: "p", Pattern: "^q$", ApplyTo: "queues"}
	limit.Definition.MaxLength = new(int64(7))
	f := New(overtaken{b, limit}, Options{Rand: strings.NewReader(strings.Repeat("0123456789", 1000)),
		Log: slog.New(slog.NewTextHandler(io.Discard, nil))})
	b.Idle()
	h := &hand{b: b}
	h.conn = f.Open(h)
	h.feed(wire.AppendMethod(hello(), 1, &wire.QueueDeclare{Queue: "q", Durable: true}))
	s := b.Streams().Lookup(topology.StreamName("/", "q"))
	if s == nil || s.Queue == nil || s.Queue.LengthMax != 7 {
		t.Fatalf("the queue is %+v", s)
	}
}

// vanishing is a core whose queues go when they are looked at, as one does whose last
// consumer's connection ends.
type vanishing struct{ *fronttest.Broker }

func (v vanishing) Queue() front.Queue { return vanishingQueues{v.Broker.Queue(), v.Broker} }

type vanishingQueues struct {
	front.Queue
	b *fronttest.Broker
}

func (q vanishingQueues) Inspect(s core.StreamID, done func(core.QueueInfo, error)) {
	q.b.Streams().Remove(topology.StreamName("/", "q"), s, func(error) { q.Queue.Inspect(s, done) })
}

func TestToDeleteAQueueThatIsJustGoingIsNoError(t *testing.T) {
	b := fronttest.New()
	t.Cleanup(b.Close)
	f := New(vanishing{b}, Options{Log: slog.New(slog.DiscardHandler)})
	b.Idle()
	h := &hand{b: b}
	h.conn = f.Open(h)
	h.feed(wire.AppendMethod(hello(), 1, &wire.QueueDeclare{Queue: "q", Durable: true}))
	h.said()
	h.feed(wire.AppendMethod(nil, 1, &wire.QueueDelete{Queue: "q"}))
	if got, want := h.said(), wire.AppendMethod(nil, 1, &wire.QueueDeleteOk{}); !bytes.Equal(got, want) {
		t.Errorf("answered %q", got)
	}
}

// slow is a core that keeps the first change of documents to itself.
type slow struct {
	*fronttest.Broker
	kept int
}

func (s *slow) Cluster() front.Cluster { return slowCluster{s.Broker.Cluster(), s} }

type slowCluster struct {
	front.Cluster
	of *slow
}

func (c slowCluster) Put(cs []core.Change, done func(core.Revision, error)) {
	if cs[0].Define != nil {
		c.Cluster.Put(cs, done)
	} else if c.of.kept++; c.of.kept > 1 {
		c.Cluster.Put(cs, done)
	}
}

// TestAClientThatComesBackFindsItsExclusiveQueueFree: its old connection is over, and the
// queue's removal takes as long as a disk may take.
func TestAClientThatComesBackFindsItsExclusiveQueueFree(t *testing.T) {
	b := fronttest.New()
	t.Cleanup(b.Close)
	f := New(&slow{Broker: b}, Options{Log: slog.New(slog.DiscardHandler)})
	b.Idle()
	declare := wire.AppendMethod(hello(), 1, &wire.QueueDeclare{Queue: "q", Exclusive: true})
	said := func(id uint64) []byte {
		h := &hand{b: b, id: id}
		h.conn = f.Open(h)
		h.feed(declare)
		t.Cleanup(func() {
			h.Lock()
			defer h.Unlock()
			h.conn.Closed(b.Now(), nil)
		})
		return h.said()
	}
	ok := wire.AppendMethod(nil, 1, &wire.QueueDeclareOk{Queue: "q"})
	old := &hand{b: b}
	old.conn = f.Open(old)
	old.feed(declare)
	if got := said(2); bytes.HasSuffix(got, ok) || !bytes.Contains(got, []byte("RESOURCE_LOCKED")) {
		t.Fatalf("another's exclusive queue: %q", got)
	}
	old.Lock()
	old.conn.Closed(b.Now(), nil)
	old.Unlock()
	if got := said(3); !bytes.HasSuffix(got, ok) {
		t.Errorf("after its connection is over: %q", got)
	}
}
