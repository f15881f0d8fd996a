package model

import (
	"encoding/json"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
)

// ReplyQueue is the pseudo-queue of direct reply-to. Each requester gets a private queue whose name starts with it.
// That name is the reply-to address, so any node can route replies in any protocol without state per request.
const ReplyQueue = "amq.rabbitmq.reply-to"

const deleteRetryDelay = 500 * time.Millisecond

// owner identifies the connection as the owner of exclusive queues.
func (c *Client) owner() core.Owner {
	self := c.broker.core.Self()
	return core.Owner{Node: self.Node, Incarnation: self.Incarnation, Conn: c.wire.Info().ID}
}

// CheckOwner returns an error if q is exclusive to another connection.
func (c *Client) CheckOwner(q *Queue) error {
	if q.Exclusive && q.Stream.Owner != c.owner() {
		return declare.Locked(q.Name, q.VHost)
	}
	return nil
}

// DeclareTemporaryQueue creates an exclusive classic queue with a name that the broker has generated, and which may
// be reserved. The queue is deleted by DeleteTemporaryQueue or with the channel.
func (ch *Channel) DeclareTemporaryQueue(name string, done func(*Queue, error)) {
	op, ok := newOperation(ch, ch.auditTemporaryQueue(name, done))
	request := &wire.QueueDeclare{Queue: name, Exclusive: true, NoWait: true,
		Arguments: wire.Table(nil).PutString("x-queue-type", topology.Classic)}
	d := &queueDeclaration{operation: op, request: request, name: name, generated: true, ok: func(s QueueStatus) error {
		ch.temporary = append(ch.temporary, s.Queue)
		return ok(s.Queue)
	}}
	op.check(d.start())
}

// DeclareReplyQueue creates a temporary queue for direct reply-to. Creating and consuming it needs no permission.
func (ch *Channel) DeclareReplyQueue(done func(*Queue, error)) {
	op, ok := newOperation(ch, done)
	c, b := ch.client, ch.client.broker
	label := topology.Label{Exclusive: true, Kind: topology.Classic, Reply: true, Node: b.core.Self().Node}
	labels, err := json.Marshal(label)
	if err != nil {
		op.fail(err)
		return
	}
	d := core.Definition{Name: topology.StreamName(c.vhost, b.GenerateName(ReplyQueue+".")), Labels: labels,
		Policy: core.Single(core.FlushLazy), At: []core.NodeID{label.Node}, Owner: c.owner(),
		Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1, DropHead: true}}
	op.check(op.define(d, func(error) {}, func(q *Queue, _ bool) error {
		ch.temporary = append(ch.temporary, q)
		return ok(q)
	}))
}

// inspectReplyQueue reports whether a requester still waits for replies.
func (op operation) inspectReplyQueue(name string, ok func(QueueStatus) error) error {
	found := func(q *Queue) error { return ok(QueueStatus{Name: name, Queue: q, Consumers: 1}) }
	if name == ReplyQueue {
		return found(nil)
	}
	return op.lookupQueue(name, found)
}

// DeleteTemporaryQueue deletes a queue of DeclareTemporaryQueue or DeclareReplyQueue. It calls done, which may be
// nil, even if the channel is closed.
func (ch *Channel) DeleteTemporaryQueue(q *Queue, done func()) {
	ch.temporary = slices.DeleteFunc(ch.temporary, func(other *Queue) bool { return other.Stream.ID == q.Stream.ID })
	ch.client.deleteOwned(q, newCountdown(done).done)
}

// deleteOwned deletes an exclusive queue of the connection.
func (c *Client) deleteOwned(q *Queue, done func()) {
	b, untrack := c.broker, socket.TrackOperation(c.wire)
	b.deleteQueue(q, func(err error) {
		untrack()
		b.retryDeletion(q.Stream, err)
		c.locked(done)()
	})
}

// departed reports whether an exclusive queue belongs to a closed connection of this process.
func (b *Broker) departed(o core.Owner) bool {
	if self := b.core.Self(); o.Node != self.Node || o.Incarnation != self.Incarnation || o.Conn == 0 ||
		o.Conn == core.AllConnections {
		return false
	}
	c := b.registry.lookup(o.Conn)
	return c == nil || c.departed.Load()
}

// retryDeletion repeats a failed deletion until it succeeds, because no other connection may delete the queue.
func (b *Broker) retryDeletion(s *core.Stream, err error) {
	if k := core.KindOf(err); k != core.OK && k != core.NotExist {
		b.log.Warn("failed to delete exclusive queue; will retry", "front", "amqp", "stream", s.Name, "err", err)
		time.AfterFunc(deleteRetryDelay, func() { b.deleteAbandoned(s) })
	}
}

// deleteAbandoned deletes an exclusive queue that its owner no longer uses, if it still exists.
func (b *Broker) deleteAbandoned(s *core.Stream) {
	vhost, name, _ := topology.CutName(s.Name, topology.StreamPrefix)
	if q := b.view.Queue(vhost, name); q != nil && q.Stream.ID == s.ID {
		b.deleteQueue(q, func(err error) { b.retryDeletion(s, err) })
	}
}
