package model

import (
	"cmp"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// QueueStatus is the result of declaring or inspecting a queue.
type QueueStatus struct {
	Name      string
	Queue     *Queue // nil for the pseudo-queue ReplyQueue
	Created   bool   // the declaration has created the queue
	Messages  int64  // ready messages
	Consumers int
}

// FindQueue returns a queue on which the user has the given permission. It fails if the queue does not exist, is
// exclusive to another connection, or is on a node that is down.
func (ch *Channel) FindQueue(name string, access acl.Access, done func(*Queue, error)) {
	op, ok := newOperation(ch, done)
	if err := ch.client.rights.May(access, auth.Queue, name); err != nil {
		ch.RetryOrFail(err, func() { ch.FindQueue(name, access, done) }, op.fail)
		return
	}
	op.check(op.withQueue(name, ok))
}

// FindTargetQueue returns a queue that the client wants to publish to through the default exchange. It requires
// the permission to write to that exchange, and accepts exclusive and unavailable queues.
func (ch *Channel) FindTargetQueue(name string, done func(*Queue, error)) {
	op, ok := newOperation(ch, done)
	if err := ch.writes.May(&ch.client.rights, nil); err != nil {
		ch.RetryOrFail(err, func() { ch.FindTargetQueue(name, done) }, op.fail)
		return
	}
	op.check(op.lookupQueue(name, ok))
}

// lookupQueue passes a queue to step. It synchronizes the metadata before it reports that there is none.
func (op operation) lookupQueue(name string, step func(*Queue) error) error {
	view, vhost := op.client.broker.view, op.client.vhost
	if q := view.Queue(vhost, name); q != nil {
		return step(q)
	}
	return op.afterSync(func() error {
		if q := view.Queue(vhost, name); q != nil {
			return step(q)
		}
		return declare.NoQueue(name, vhost)
	})
}

// withQueue is like lookupQueue, but also requires that the connection can use the queue.
func (op operation) withQueue(name string, step func(*Queue) error) error {
	return op.lookupQueue(name, func(q *Queue) error {
		if err := op.client.CheckOwner(q); err != nil {
			return err
		}
		if op.client.broker.Down(q) {
			return nodeDownError(q)
		}
		return op.afterConfirmation(0, func() error { return step(q) })
	})
}

// InspectQueue returns the status of an existing queue, as a passive declaration does. The counts reflect everything
// that the connection has published and settled. They are omitted if skipCounts is set.
func (ch *Channel) InspectQueue(name string, skipCounts bool, done func(QueueStatus, error)) {
	op, ok := newOperation(ch, done)
	if strings.HasPrefix(name, ReplyQueue) {
		op.check(op.inspectReplyQueue(name, ok))
		return
	}
	if err := ch.client.rights.MayKnow(auth.Queue, name); err != nil {
		ch.RetryOrFail(err, func() { ch.InspectQueue(name, skipCounts, done) }, op.fail)
		return
	}
	op.check(op.withQueue(name, func(q *Queue) error { return op.reportStatus(q, skipCounts, nil, ok) }))
}

// DescribeQueue is like InspectQueue, but also accepts a queue that is exclusive to another connection. The result's
// Queue is never nil.
func (ch *Channel) DescribeQueue(name string, done func(QueueStatus, error)) {
	op, ok := newOperation(ch, done)
	if err := ch.client.rights.MayKnow(auth.Queue, name); err != nil {
		ch.RetryOrFail(err, func() { ch.DescribeQueue(name, done) }, op.fail)
		return
	}
	op.check(op.lookupQueue(name, func(q *Queue) error {
		if ch.client.broker.Down(q) {
			return nodeDownError(q)
		}
		return op.reportStatus(q, false, nil, ok)
	}))
}

// reportStatus renews a queue's lease and passes its status to ok. See readCounts for deleted.
func (op operation) reportStatus(q *Queue, skipCounts bool, deleted func() error, ok func(QueueStatus) error) error {
	op.client.renewLease(q)
	if skipCounts {
		return ok(QueueStatus{Name: q.Name, Queue: q})
	}
	return op.readCounts(q, deleted, func(info core.QueueInfo) error {
		if info.Messages() == 0 && q.Dates() {
			op.client.broker.applyTTLIfEmpty(q)
		}
		return ok(QueueStatus{Name: q.Name, Queue: q, Messages: info.Ready, Consumers: len(info.Consumers)})
	})
}

// readCounts passes a queue's counts to step. If the queue was just deleted, for example with its last consumer, it
// runs deleted instead, or fails if that is nil.
func (op operation) readCounts(q *Queue, deleted func() error, step func(core.QueueInfo) error) error {
	b := op.client.broker
	return op.afterBarrier(q, func() error {
		resume := op.await()
		op.inspectedQueue = q
		done := func(info core.QueueInfo, err error) {
			resume(func() error {
				switch {
				case deleted != nil && core.KindOf(err) == core.NotExist && q.Kind != topology.Stream:
					return deleted()
				case err != nil:
					return b.QueueError(q, err)
				}
				return step(info)
			})
		}
		if q.Kind == topology.Stream {
			streamLength(b.core.Log(), q.Stream.ID, func(n int64, err error) { done(core.QueueInfo{Ready: n}, err) })
		} else {
			b.core.Queue().Inspect(q.Stream.ID, done)
		}
		return nil
	})
}

// streamLength counts the messages in a stream. It calls done on the event loop.
func streamLength(log front.Log, id core.StreamID, done func(int64, error)) {
	log.Find(core.Find{Stream: id, Kind: core.FindStart}, func(start core.Found, err error) {
		if err != nil {
			done(0, err)
			return
		}
		log.Find(core.Find{Stream: id, Kind: core.FindEnd}, func(end core.Found, err error) {
			done(end.Gap.Count(start.Offset, end.Offset), err)
		})
	})
}

// renewLease restarts a queue's x-expires period. A queue counts as used when a basic.get consumer asks for
// messages, so renewLease attaches one that asks for none.
func (c *Client) renewLease(q *Queue) {
	if q.Stream.Queue == nil || q.Stream.Queue.IdleMs <= 0 {
		return
	}
	queues, id, stream := c.broker.core.Queue(), c.broker.nextConsumerID(), q.Stream.ID
	queues.Attach(core.Attach{Stream: stream, Consumer: id, Aside: true}, (*holder)(c), func(err error) {
		if err == nil { // otherwise the queue has a consumer, or was deleted
			queues.Credit(core.Credit{Stream: stream, Consumer: id})
			queues.Detach(stream, id, func(error) {})
		}
	})
}

// PurgeQueue removes the ready messages of a queue, and returns their number.
func (ch *Channel) PurgeQueue(name string, done func(int64, error)) {
	op, ok := newOperation(ch, ch.auditQueueRemoval("queue.purge", name, done))
	b := ch.client.broker
	purge := func(q *Queue) error {
		if op.abandoned() {
			return socket.ErrAbandoned
		}
		resume := op.await()
		b.core.Queue().Purge(core.PurgeAsk{Stream: q.Stream.ID}, func(n int64, err error) {
			resume(func() error {
				if err != nil {
					return b.QueueError(q, err)
				}
				return ok(n)
			})
		})
		return nil
	}
	ch.FindQueue(name, acl.Read, func(q *Queue, err error) {
		switch {
		case err != nil:
			op.fail(err)
		case q.Kind == topology.Stream:
			op.fail(declare.NotOfStreams("queue.purge", q))
		default:
			op.check(op.afterBarrier(q, func() error { return purge(q) }))
		}
	})
}

// RequeueSetAside makes messages ready that the default delivery limit has set aside. See core.PurgeAsk.
func (ch *Channel) RequeueSetAside(name string, done func(int64, error)) {
	op, ok := newOperation(ch, done)
	b := ch.client.broker
	ch.FindQueue(name, acl.Read, func(q *Queue, err error) {
		switch {
		case err != nil:
			op.fail(err)
		case q.Kind == topology.Stream:
			op.fail(declare.NotOfStreams("requeue", q))
		default:
			resume := op.await()
			b.core.Queue().Purge(core.PurgeAsk{Stream: q.Stream.ID, Requeue: true}, func(n int64, err error) {
				resume(func() error {
					if core.KindOf(err) == core.Invalid { // QueueError would report a missing cluster version as a timeout
						return wire.Errorf(wire.PreconditionFailed, "%v", err)
					}
					if err != nil {
						return b.QueueError(q, err)
					}
					return ok(n)
				})
			})
		}
	})
}

// QueueDeletion is a request to delete a queue.
type QueueDeletion struct {
	Name              string
	IfUnused, IfEmpty bool
}

// DeleteQueue deletes a queue with its bindings, and returns the number of its ready messages. It succeeds if the
// queue does not exist.
func (ch *Channel) DeleteQueue(d QueueDeletion, done func(int64, error)) {
	op, ok := newOperation(ch, ch.auditQueueRemoval("queue.delete", d.Name, done))
	op.check(op.deleteQueue(d, ok))
}

func (op operation) deleteQueue(d QueueDeletion, ok func(int64) error) error {
	c, b := op.client, op.client.broker
	if err := c.rights.May(acl.Configure, auth.Queue, d.Name); err != nil {
		return op.retryOrFail(err, func() error { return op.deleteQueue(d, ok) })
	}
	q := b.view.Queue(c.vhost, d.Name)
	missing := func() error { // this node may not know yet that a new queue has the name
		return op.afterSync(func() error {
			if current := b.view.Queue(c.vhost, d.Name); current != nil && (q == nil || current.Stream.ID != q.Stream.ID) {
				return op.deleteQueue(d, ok)
			}
			return op.afterConfirmation(anyChange, func() error { return ok(0) })
		})
	}
	if q == nil {
		return missing()
	}
	if err := cmp.Or(c.CheckOwner(q), b.CheckDeletion(q, d)); err != nil {
		return err
	}
	if b.Down(q) || q.Kind == topology.Stream { // streams ignore both conditions
		return op.removeQueue(q, d, core.QueueInfo{}, ok)
	}
	return op.readCounts(q, missing, func(info core.QueueInfo) error {
		if err := d.CheckCounts(q, info); err != nil {
			return err
		}
		return op.removeQueue(q, d, info, ok)
	})
}

// CheckCounts returns an error if a queue does not meet the conditions of the deletion.
func (d QueueDeletion) CheckCounts(q *Queue, info core.QueueInfo) error {
	switch {
	case d.IfUnused && len(info.Consumers) > 0:
		return queueInUseError(q)
	case d.IfEmpty && info.Ready+info.Delayed+info.Forwarding > 0:
		return wire.Errorf(wire.PreconditionFailed, "queue '%s' in vhost '%s' not empty", q.Name, q.VHost)
	}
	return nil
}

// CheckDeletion returns an error if a queue cannot be deleted in this way, whatever it contains.
func (b *Broker) CheckDeletion(q *Queue, d QueueDeletion) error {
	switch {
	case q.Shared != nil:
		return wire.Errorf(wire.AccessRefused, "queue %s", q.Shared.Refusal())
	case !d.IfUnused && !d.IfEmpty:
		return nil
	case b.Down(q):
		return nodeDownError(q)
	case q.Kind != topology.Quorum:
		return nil
	}
	flag := "if-empty"
	if d.IfUnused {
		flag = "if-unused"
	}
	return wire.Errorf(wire.NotImplemented, "cannot delete queue '%s' in vhost '%s'. queue.delete "+
		"operations with %s flag set are not supported by quorum queues", q.Name, q.VHost, flag)
}

func queueInUseError(q *Queue) error {
	return wire.Errorf(wire.PreconditionFailed, "queue '%s' in vhost '%s' in use", q.Name, q.VHost)
}

func (op operation) removeQueue(q *Queue, d QueueDeletion, info core.QueueInfo, ok func(int64) error) error {
	b, fail := op.client.broker, op.fail
	op.fail = func(err error) {
		if d.IfUnused && core.KindOf(err) == core.Locked { // a consumer has subscribed since the counts were read
			err = queueInUseError(q)
		}
		fail(err)
	}
	return op.update(func(tx *front.Tx) error {
		b.removeQueue(tx, q, info.DeadLettering || info.Messages() > 0, d.IfUnused && q.Kind != topology.Stream)
		return nil
	}, func(changed bool) error {
		if !changed { // it was deleted or replaced concurrently
			return op.afterSync(func() error { return op.deleteQueue(d, ok) })
		}
		b.churn.QueuesDeleted.Add(1)
		return ok(info.Ready)
	})
}

// removeQueue removes a queue, its bindings, and the auto-delete exchanges that have no other bindings. It reports false
// if the queue no longer exists.
func (b *Broker) removeQueue(tx *front.Tx, q *Queue, keepDeadLetters, ifUnused bool) bool {
	if s := b.core.Streams().Lookup(q.Stream.Name); s == nil || s.ID != q.Stream.ID { // the removal has its own condition
		return false
	}
	changes := b.view.RemoveQueue(tx, q)
	changes[0].KeepDeadLetters, changes[0].IfUnused = keepDeadLetters, ifUnused
	tx.Apply(changes...)
	return true
}

// deleteQueue deletes a queue on behalf of the broker. It calls done on the event loop.
func (b *Broker) deleteQueue(q *Queue, done func(error)) {
	front.UpdateOnLoop(b.ClusterFor(""), func(tx *front.Tx) error {
		b.removeQueue(tx, q, true, false)
		return nil
	}, done)
}
