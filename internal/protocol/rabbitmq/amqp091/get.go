package amqp091

import (
	"cmp"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/bulk"
)

// getterKey names the attachment that a channel's basic.get uses for a queue. It
// stands aside: it counts as no consumer, and lasts as long as the channel.
type getterKey struct {
	stream core.StreamID
	noAck  bool
}

func (ch *channel) get(m *wire.BasicGet) error {
	return ch.withReadableQueue(m.Queue, func(q *model.Queue) error {
		if q.Kind == topology.Stream {
			return declare.NotOfStreams("basic.get", q)
		}
		if q.Kind == topology.Quorum && q.Arguments.Bool("x-single-active-consumer") {
			return wire.Errorf(wire.ResourceLocked, "cannot obtain access to locked queue '%s' in vhost '%s'. "+
				"basic.get operations are not supported by quorum queues with single active consumer",
				q.Name, q.VHost)
		}
		if publishingChangesHead(q) {
			ch.getAfterPublishes(q, m.NoAck)
		} else {
			ch.c.Flush() // the queue then sees the request after the earlier messages and settlements
			ch.getFrom(q, m.NoAck, ch.Publishing(q))
		}
		return nil
	})
}

// publishingChangesHead reports whether a new message can overtake or displace the next one of a queue. A replicated
// queue knows that only once the message is committed.
func publishingChangesHead(q *model.Queue) bool {
	s := q.Stream.Queue
	return s.Priorities > 0 || s.StrictPriorities || s.DropHead && (s.LengthMax != 0 || s.BytesMax != 0)
}

// getAfterPublishes performs a basic.get once the connection's earlier messages for the queue are stored.
func (ch *channel) getAfterPublishes(q *model.Queue, noAck bool) {
	ch.PublishBarrier(q, func() { ch.getFrom(q, noAck, false) })
}

// withReadableQueue calls then with the queue that a method names, if the client may consume from it.
func (ch *channel) withReadableQueue(name string, then func(*model.Queue) error) error {
	name, err := ch.queueName(name)
	if err != nil {
		return err
	}
	ch.FindQueue(name, acl.Read, func(q *model.Queue, err error) {
		if err == nil {
			err = then(q)
		}
		ch.abort(err)
	})
	return nil
}

// getFrom performs a basic.get. publishing says that earlier messages of the connection may be on their way to the queue.
func (ch *channel) getFrom(q *model.Queue, noAck, publishing bool) {
	key := getterKey{q.Stream.ID, noAck}
	if cs := ch.getters[key]; cs != nil {
		cs.request(publishing)
		return
	}
	cs := &consumer{ch: ch, noAck: noAck}
	options := cs.options()
	options.Attach = core.Attach{Aside: true}
	if ch.c.getBatch > 0 {
		options.Attach.Bytes = bulk.LargeBatchBytes
	}
	options.OnDrained = func(ready int64) { cs.finishGet(func() { ch.answerGet(cs, ready) }) }
	cs.Consumer = ch.Consume(q, options, func(err error) {
		if err == nil && cs.Detached() {
			err = declare.NoQueue(q.Name, q.VHost)
		}
		if err != nil {
			cs.failGet(err)
			return
		}
		if ch.getters == nil {
			ch.getters = map[getterKey]*consumer{}
		}
		ch.getters[key] = cs
		cs.request(publishing)
	})
}

// failGet ends or repeats a basic.get that has failed.
func (cs *consumer) failGet(err error) {
	cs.ch.retryIfRedeclared(cs.Queue, err, func() error { return cs.ch.get(&wire.BasicGet{Queue: cs.Queue.Name, NoAck: cs.noAck}) })
}

// retryIfRedeclared calls retry if a method has failed because q was deleted, and another queue now has its name.
// Otherwise it reports err. A node that is cut off may have chosen q after the other queue was confirmed.
func (ch *channel) retryIfRedeclared(q *model.Queue, err error, retry func() error) {
	if e := model.AsReply(err); e.Code != wire.NotFound || e.Cause == model.ErrQueueUnavailable {
		ch.abort(err)
		return
	}
	ch.Sync(func(syncErr error) {
		if now := ch.c.f.View().Queue(q.VHost, q.Name); syncErr == nil && now != nil && now.Stream.ID != q.Stream.ID {
			err = retry()
		}
		ch.abort(cmp.Or(syncErr, err))
	})
}

// request asks the queue for the messages of one basic.get, and suspends the channel until finishGet.
func (cs *consumer) request(publishing bool) {
	cs.getting, cs.followsPublish = cs.ch.Suspend(), publishing
	cs.Take(int32(max(cs.ch.c.getBatch, 1)))
}

// finishGet completes the consumer's basic.get with then, if one is in progress.
func (cs *consumer) finishGet(then func()) {
	if resume := cs.getting; resume != nil {
		cs.getting = nil
		resume(then)
	}
}

func (ch *channel) answerGet(cs *consumer, ready int64) {
	c := ch.c
	if len(cs.waiting) == 0 && cs.followsPublish { // the request may have overtaken a delayed message
		ch.getAfterPublishes(cs.Queue, cs.noAck)
		return
	}
	taken := cs.waiting[:min(len(cs.waiting), max(c.getBatch, 1))]
	cs.waiting = cs.waiting[len(taken):]
	if len(taken) == 0 {
		cs.CountEmptyGet()
	}
	for i := range taken {
		ch.sendGetOk(cs, &taken[i], ready)
	}
	clear(taken) // an idle channel must not keep a large body
	if len(taken) == 0 || c.getBatch > 0 {
		c.send(ch.id, &wire.BasicGetEmpty{})
	}
}

func (ch *channel) sendGetOk(cs *consumer, l *core.Lend, ready int64) {
	c := ch.c
	m := c.queuedMessage(l, cs.Queue.Name)
	ch.lastTag++
	if !cs.noAck {
		ch.handOut(delivery{Tag: ch.lastTag, By: cs, Offset: l.Offset})
	}
	c.send(ch.id, &wire.BasicGetOk{DeliveryTag: ch.lastTag, Redelivered: l.Again, Exchange: m.Exchange,
		RoutingKey: m.Key, Messages: uint32(ready)})
	c.content(ch.id, cs.WithCounters(m.Props, l), m.Body)
	cs.Delivered(l)
	if cs.noAck {
		cs.AcceptWhenWritten(l.Offset)
	}
}
