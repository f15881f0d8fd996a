package shard

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// testConsumer records what its node tells a consumer.
type testConsumer struct {
	attached bool
	received []core.Offset
	err      error // why it was refused or has ended
}

func (c *testConsumer) Drained(core.ConsumerID, int64) {}

func (c *testConsumer) Ended(_ core.ConsumerID, err error) { c.err = err }

func (c *testConsumer) Lent(lends []core.Lend) {
	for _, l := range lends {
		c.received = append(c.received, l.Offset)
	}
}

func (c *testConsumer) expect(t *testing.T, name string, kind core.Kind, received ...core.Offset) {
	t.Helper()
	if core.KindOf(c.err) != kind || kind == core.OK && !c.attached || !slices.Equal(c.received, received) {
		t.Errorf("%s: attached %v, error %v, offsets %v; want %v and offsets %v", name, c.attached, c.err, c.received, kind, received)
	}
}

// queueCluster has three nodes and a queue with one message. Node 1 leads the queue.
type queueCluster struct {
	*testCluster
	stream core.StreamID
	lastID core.ConsumerID
}

func newQueueCluster(t *testing.T, settings core.QueueSettings) *queueCluster {
	c := &queueCluster{testCluster: newTestCluster(t, 3)}
	settings.TTLMs, settings.DeliveryLimit = -1, -1
	c.stream = c.create(core.Definition{Name: "q", Policy: core.Majority(3), At: []core.NodeID{1, 2, 3}, Queue: &settings})
	return c
}

func (c *queueCluster) consume(node core.NodeID, exclusive bool) *testConsumer {
	consumer, n := &testConsumer{}, c.nodes[node-1]
	c.lastID++
	n.inbox = append(n.inbox, Event{Kind: Asked, Ask: &request.Attach{Holder: consumer,
		Done: func(err error) { consumer.attached, consumer.err = err == nil, err },
		Args: &core.Attach{Stream: c.stream, Consumer: c.lastID, Messages: 10, Renew: true, Exclusive: exclusive}}})
	c.run(100 * core.Millisecond)
	return consumer
}

func (c *queueCluster) accept(node core.NodeID, consumer core.ConsumerID, o core.Offset) {
	n := c.nodes[node-1]
	n.inbox = append(n.inbox, Event{Kind: Asked, Ask: &request.Settle{Settles: []core.Settle{{Stream: c.stream, Consumer: consumer,
		Verdicts: []core.Verdict{{From: o, To: o, Outcome: core.Accept}}}}}})
	c.run(100 * core.Millisecond)
}

// silence drops a node's messages for some time.
func (c *queueCluster) silence(node core.NodeID, d core.Time) {
	c.drop = func(from core.NodeID, s Send) bool { return from == node || s.To == node }
	c.run(d)
}

func (c *queueCluster) restore() {
	c.drop = nil
	c.run(3 * core.Second)
}

func TestNewLeaderWaitsForTheExclusiveConsumer(t *testing.T) {
	for _, tt := range []struct {
		owner, standby core.NodeID
		exclusive      bool // of the owner; the standby asks for the opposite
	}{{2, 3, true}, {3, 2, true}, {2, 3, false}, {3, 2, false}, {2, 2, true}} {
		c := newQueueCluster(t, core.QueueSettings{})
		owner := c.consume(tt.owner, tt.exclusive)
		c.silence(1, 0)
		standby := c.consume(tt.standby, !tt.exclusive)
		c.run(3 * core.Second)
		c.write(c.nodes[1], c.stream)
		owner.expect(t, "existing consumer", core.OK, 0, 1)
		standby.expect(t, "new consumer", core.Locked)
	}
}

func TestExclusiveConsumerOfASilentNodeContinuesUnlessReplaced(t *testing.T) {
	for _, node := range []core.NodeID{1, 2} {
		c := newQueueCluster(t, core.QueueSettings{})
		owner := c.consume(node, true)
		c.silence(node, 10*core.Second)
		c.restore()
		c.accept(node, 1, 0)
		c.write(c.nodes[2], c.stream)
		owner.expect(t, "returned consumer", core.OK, 0, 1)

		c.silence(node, 2*core.Second)
		standby := c.consume(3, true)
		standby.expect(t, "new consumer", core.OK, 1)
		c.restore()
		owner.expect(t, "replaced consumer", core.Locked, 0, 1)
	}
}

func TestReplacedSingleActiveConsumerEndsIfItHasMessages(t *testing.T) {
	for _, busy := range []bool{true, false} {
		c := newQueueCluster(t, core.QueueSettings{SingleActive: true})
		first, second := c.consume(2, false), c.consume(3, false)
		if !busy {
			c.accept(2, 1, 0)
		}
		c.silence(2, 3*core.Second)
		c.restore()
		c.write(c.nodes[0], c.stream)
		if busy {
			first.expect(t, "busy consumer", core.Locked, 0)
			second.expect(t, "its successor", core.OK, 0, 1)
		} else {
			first.expect(t, "idle consumer", core.OK, 0)
			second.expect(t, "its successor", core.OK, 1)
		}
	}
}

func TestUnusedQueueWaitsForTheConsumerOfASilentNode(t *testing.T) {
	for _, settings := range []core.QueueSettings{{AutoDelete: true}, {IdleMs: 2000}} {
		c := newQueueCluster(t, settings)
		consumer := c.consume(2, false)
		c.silence(2, 10*core.Second)
		c.restore()
		c.write(c.nodes[0], c.stream)
		consumer.expect(t, "after a short silence", core.OK, 0, 1)

		c.silence(2, core.SuspensionLimit+3*core.Second)
		if c.nodes[0].meta.Stream(c.stream) != nil {
			t.Errorf("%+v: the queue has outlasted the suspension", settings)
		}
		c.restore()
		consumer.expect(t, "after a long silence", core.Fenced, 0, 1)
	}
}

func TestAutoDeleteQueueDoesNotWaitForAKilledNode(t *testing.T) {
	c := newQueueCluster(t, core.QueueSettings{AutoDelete: true})
	c.consume(2, false)
	c.nodes[0].inbox = append(c.nodes[0].inbox, exited(2, 3)...)
	c.nodes[2].inbox = append(c.nodes[2].inbox, exited(2, 1)...)
	if c.silence(2, 2*core.Second); c.nodes[0].meta.Stream(c.stream) != nil {
		t.Error("the queue still exists")
	}
}

func TestConsumerOfAnOwnedQueueEndsOnlyWithTheSuspension(t *testing.T) {
	c := &queueCluster{testCluster: newTestCluster(t, 3)}
	c.stream = c.create(core.Definition{Name: "q", Policy: core.Single(core.FlushLazy), At: []core.NodeID{2},
		Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1},
		Owner: core.Owner{Node: 2, Incarnation: runOf(2).Incarnation, Conn: core.AllConnections}})
	consumer := c.consume(2, false)
	c.silence(2, 10*core.Second)
	c.write(c.nodes[0], c.stream)
	c.restore()
	consumer.expect(t, "after a short silence", core.OK, 0, 1)
	c.silence(2, core.SuspensionLimit+3*core.Second)
	c.restore()
	consumer.expect(t, "after a long silence", core.Fenced, 0, 1)
}
