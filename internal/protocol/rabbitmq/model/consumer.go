package model

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/counters"
	"trine/internal/util/memory"
)

// ConsumerOptions configures a Consumer. Its functions are called with the lock held.
type ConsumerOptions struct {
	// Attach holds the request to the queue: the initial credit, Renew, Settled, Exclusive, Priority, Aside and Tag.
	// The model sets Stream and Consumer, and Bytes unless it limits a Take.
	// Subscribe uses only Tag.
	Attach core.Attach

	NoAck            bool       // the client does not acknowledge deliveries; for counters and listings
	Prefetch         int        // for listings
	Arguments        wire.Table // for listings
	CancelOnFailover bool       // cancel the consumer when the queue's leader changes
	CancelOnLoss     bool       // call OnCancel, instead of closing the client, if the queue was lost while the node was unreachable

	// OnMessage receives a message from a queue, possibly before Consume calls done. Copy *l to keep it. Call
	// Delivered when the message is written to the output. Otherwise, call Skipped, or stop or detach the consumer.
	OnMessage func(l *core.Lend)
	// RequeueBuffered must call Requeue for each message of OnMessage that waits for the client. No more arrive until
	// Channel.ResumeConsumers. It is optional. It requires Attach.Renew with limited credit, and excludes OnDrained.
	RequeueBuffered func()
	// Unacknowledged returns the messages that the client was sent and has not acknowledged, in that order. If it is set,
	// Detach counts a failed delivery only for these, and not for those that were read ahead or were still in transit.
	Unacknowledged func() []core.Offset
	// DeliveryOrder returns the same in the order of delivery, or nil if that is the order of the offsets. A quorum queue
	// delivers them in that order again after Detach. It is optional.
	DeliveryOrder func() []core.Offset
	// OnDrained follows the last message after AddCredit with drain. The remaining credit is then zero.
	OnDrained func(ready int64)
	// OnActive reports whether the consumer is the single active one. It is optional, and not used for streams.
	OnActive func(active bool)
	// OnReadable tells the consumer of a stream to deliver what it can, and to call Read if it wants more.
	OnReadable func()
	// OnCancel reports that the broker has detached the consumer and requeued its messages. The error has the code
	// wire.NotFound if the queue was deleted or is unavailable (ErrQueueUnavailable), or wire.AccessRefused.
	OnCancel func(err error)
	// OnTimeoutChange reports that a policy has changed Consumer.Timeout. It is optional.
	OnTimeoutChange func()
	// Authorize checks permissions other than reading the queue, whenever they may have changed. It is optional.
	Authorize func() error
	// Describe sets the fields that only the protocol knows. It is optional.
	Describe func(*ConsumerInfo)
}

// Consumer receives messages from a queue, or reads a stream.
type Consumer struct {
	ID      core.ConsumerID
	Queue   *Queue
	Timeout core.Time // limit for acknowledging a delivery; 0 for none

	opts     ConsumerOptions
	channel  *Channel
	leader   core.NodeID // at the time of Consume
	attached bool
	stopped  bool
	detached bool

	subscribed bool    // it reads with a cursor, and its queue does not know it
	cursor     *cursor // of a stream, after Seek
	keptBytes  int     // its share of streamReaders.keptBytes

	unwritten  int32 // its entries in deliveryTracker.unwritten
	unaccepted int32 // its pending calls of AcceptWhenWritten

	verdicts  []core.Verdict // not flushed yet
	mergeable bool           // the last verdict has nothing but an outcome
	refund    refundState
	buffer    buffer
	window    int32 // with Attach.Renew, the limit of unsettled messages
	counter   topology.Counter
	traffic   counters.Sum // not collected yet
}

func (ch *Channel) newConsumer(q *Queue, o ConsumerOptions) *Consumer {
	c, b := ch.client, ch.client.broker
	o.Arguments = bytes.Clone(o.Arguments)
	cs := &Consumer{ID: b.nextConsumerID(), Queue: q, Timeout: b.consumerTimeout(q), opts: o, channel: ch}
	ch.consumers = append(ch.consumers, cs)
	c.consumers[cs.ID] = cs
	c.broker.registry.watch(q.Stream.ID, c)
	return cs
}

// Consume attaches a consumer to a queue that is not a stream. Get the queue from FindQueue with acl.Read, which
// checks the permission, or from DeclareReplyQueue. done is called after Consume returns.
func (ch *Channel) Consume(q *Queue, o ConsumerOptions, done func(error)) *Consumer {
	c, b := ch.client, ch.client.broker
	cs := ch.newConsumer(q, o)
	cs.window = o.Attach.Messages
	if o.CancelOnFailover {
		cs.leader = q.Stream.Leader
		b.failoverUsed.Store(true)
	}
	attach := o.Attach
	attach.Stream, attach.Consumer, attach.Bytes = q.Stream.ID, cs.ID, WindowBytes
	attach.WatchActive = o.OnActive != nil
	if attach.Aside { // it requests each delivery, so it needs no flow control
		attach.Bytes = cmp.Or(o.Attach.Bytes, unlimitedBytes)
	}
	c.Flush()
	resume := ch.Await()
	b.core.Queue().Attach(attach, (*holder)(c), func(err error) {
		resume(func() {
			if err != nil {
				cs.remove()
				done(b.QueueError(q, err))
				return
			}
			cs.attached = true
			cs.publishConsumer("consumer.created")
			done(nil)
		})
	})
	return cs
}

// Detached reports whether the consumer was detached or canceled.
func (cs *Consumer) Detached() bool { return cs.detached }

// AddCredit changes the number of messages that the queue may send; n may be negative. With drain, the queue sends
// what it has, discards the remaining credit, and calls OnDrained.
func (cs *Consumer) AddCredit(n int32, drain bool) {
	cs.window += n
	if cs.buffer.phase == bufferOpen { // otherwise, reopenBuffer grants it
		cs.credit(core.Credit{Messages: n, Drain: drain})
	}
}

const unlimitedBytes = 1 << 40

// Take asks the queue for up to n messages that are ready, or fewer if they reach Attach.Bytes. OnDrained follows them.
// The consumer must have Attach.Aside.
func (cs *Consumer) Take(n int32) {
	cs.credit(core.Credit{Messages: n, Bytes: unlimitedBytes, Drain: true}) // the queue caps the bytes
}

// Drain is AddCredit with drain. With refill, it first restores the consumer's window of bytes, so that the queue sends
// at least one message if it has any for this consumer.
func (cs *Consumer) Drain(n int32, refill bool) {
	credit := core.Credit{Messages: n, Drain: true}
	if refill {
		credit.Bytes = cs.refund.bytes + WindowBytes
	}
	cs.credit(credit)
}

func (cs *Consumer) credit(credit core.Credit) {
	credit.Stream, credit.Consumer = cs.Queue.Stream.ID, cs.ID
	cs.channel.client.broker.core.Queue().Credit(credit)
}

// withdrawCredit ends the deliveries to a consumer that is about to detach.
func (cs *Consumer) withdrawCredit() {
	if !cs.subscribed {
		cs.credit(core.Credit{Bytes: -unlimitedBytes})
	}
}

// SetPaused stops or resumes deliveries. The consumer keeps its credit and its messages.
func (cs *Consumer) SetPaused(paused bool) { cs.credit(core.Credit{Pause: paused, Resume: !paused}) }

// Stop ends deliveries and takes back the given credit. The consumer keeps its unacknowledged messages until Detach.
func (cs *Consumer) Stop(credit int32) {
	cs.stopped = true
	cs.credit(core.Credit{Messages: -credit, Stop: true})
}

// Delivered records that a message of OnMessage was written to the output. It updates the counters, traces the
// message, and lets the queue send more bytes once the socket has accepted these.
func (cs *Consumer) Delivered(l *core.Lend) {
	cs.CountDelivered(1, len(l.Record.Value))
	if l.Again {
		cs.count(topology.Again, 1)
	}
	c := cs.channel.client
	if c.traced() {
		cs.channel.traceDelivery(message.Of(&l.Record, cs.Queue.Name), cs.Queue.Name, l.Again)
	}
	// Take returns the credit for small messages. The queue does not count batches, which have a limit in bytes.
	if a := &cs.opts.Attach; !a.Aside || a.Bytes == 0 && len(l.Record.Value) > memory.Small {
		cs.buffer.remove(len(l.Record.Value))
		d := cs.trackDelivery()
		d.refund, d.bytes = true, d.bytes+len(l.Record.Value)
	}
}

// Skipped replaces Delivered for a message of OnMessage that is settled without being sent to the client.
func (cs *Consumer) Skipped(l *core.Lend) {
	cs.buffer.remove(len(l.Record.Value))
	c := cs.channel.client
	c.deliveries.scheduleRefund(c.wire, cs, len(l.Record.Value))
}

// CountDelivered counts deliveries for which neither Delivered nor Advance is called.
func (cs *Consumer) CountDelivered(messages, size int) {
	cs.traffic.Messages += uint64(messages)
	cs.traffic.Bytes += uint64(size)
	count := topology.Delivered
	if cs.opts.Attach.Aside {
		count = topology.Got
	}
	if cs.opts.NoAck {
		count++ // the same counter, without acknowledgment
	}
	cs.count(count, messages)
}

// CountEmptyGet counts a basic.get that found no message.
func (cs *Consumer) CountEmptyGet() { cs.count(topology.GotNothing, 1) }

func (cs *Consumer) count(c topology.Count, n int) {
	cs.counter.Add(c, n)
	cs.channel.counter.Add(c, n)
}

// Settle acknowledges, requeues or rejects a message of a queue with the next Flush.
func (cs *Consumer) Settle(offset core.Offset, outcome core.Outcome) {
	if outcome == core.Accept && !cs.opts.NoAck {
		cs.count(topology.Acked, 1)
	}
	if n := len(cs.verdicts); n > 0 && cs.mergeable {
		if last := &cs.verdicts[n-1]; last.Outcome == outcome && last.To+1 == offset {
			last.To = offset
			return
		}
	}
	cs.SettleWith(core.Verdict{From: offset, To: offset, Outcome: outcome})
	cs.mergeable = true
}

// SettleWith is like Settle, for a verdict with further details. It does not count an acknowledgment.
func (cs *Consumer) SettleWith(v core.Verdict) {
	if len(cs.verdicts) == 0 {
		cs.channel.client.batch.AddConsumer((*settler)(cs))
	}
	cs.verdicts, cs.mergeable = append(cs.verdicts, v), false
}

// Detach flushes the settlements and ends the consumer. The queue requeues its unacknowledged messages and counts a
// failed delivery. done may be nil, and is called even if the channel is closed.
func (cs *Consumer) Detach(done func()) { cs.detach(false, done) }

// DetachGracefully is like Detach, but the requeued messages do not count toward the delivery limit.
func (cs *Consumer) DetachGracefully(done func()) { cs.detach(true, done) }

func (cs *Consumer) detach(graceful bool, done func()) {
	finish := newCountdown(done).done
	if cs.detached {
		finish()
		return
	}
	cs.remove()
	if cs.subscribed {
		finish()
		return
	}
	if cs.unaccepted > 0 && cs.opts.NoAck {
		cs.detachWhenWritten()
		finish()
		return
	}
	// A consumer that also has unacknowledged messages cannot wait, or its successor would receive them out of order.
	cs.acceptUnwritten()
	graceful = graceful || cs.opts.NoAck
	switch {
	case graceful:
	case cs.opts.Unacknowledged != nil:
		cs.returnAll(cs.opts.Unacknowledged())
		graceful = true
	case cs.opts.DeliveryOrder != nil:
		cs.returnAll(cs.opts.DeliveryOrder())
	}
	cs.detachFromQueue(graceful, finish)
}

// returnAll requeues messages that the client was sent, as failed deliveries.
func (cs *Consumer) returnAll(offsets []core.Offset) {
	if len(offsets) == 0 {
		return
	}
	// The queue must not send them to this consumer again. Stop would let the next consumer start before they are back.
	cs.withdrawCredit()
	for _, offset := range offsets {
		cs.Settle(offset, core.Return)
	}
}

// DetachAfterDelivery is like Detach, but first passes the messages that have reached this node to OnMessage, so that
// they are not marked as redelivered. It then calls last, which may be nil and can still deliver buffered messages.
func (cs *Consumer) DetachAfterDelivery(last, done func()) {
	c := cs.channel.client
	c.Flush()
	cs.withdrawCredit()
	// No consumer has the ID 0, so this call only waits for the queue's event loop.
	c.broker.core.Queue().Detach(cs.Queue.Stream.ID, 0, func(error) {
		c.locked(func() {
			if last != nil {
				last()
			}
			cs.Detach(done)
		})()
	})
}

func (cs *Consumer) detachFromQueue(graceful bool, done func()) {
	c := cs.channel.client
	c.Flush()
	detach := c.broker.core.Queue().Detach
	if graceful {
		detach = c.broker.core.Queue().DetachGracefully
	}
	detach(cs.Queue.Stream.ID, cs.ID, func(error) { c.locked(done)() })
}

// remove forgets the consumer without telling its queue.
func (cs *Consumer) remove() {
	if cs.detached {
		return
	}
	ch, c := cs.channel, cs.channel.client
	isThis := func(other *Consumer) bool { return other == cs }
	cs.detached, cs.cursor = true, nil
	cs.publishConsumer("consumer.deleted")
	cs.setKeptBytes(0)
	cs.countBuffer(0)
	cs.collectCounters()
	delete(c.consumers, cs.ID)
	ch.consumers = slices.DeleteFunc(ch.consumers, isThis)
	if cs.subscribed {
		c.readers.all = slices.DeleteFunc(slices.Clone(c.readers.all), isThis) // notify may be iterating
	}
	c.broker.registry.unwatch(cs.Queue.Stream.ID, c)
}

// cancel detaches a consumer on the broker's initiative.
func (cs *Consumer) cancel(err error) {
	cs.Detach(nil)
	cs.opts.OnCancel(err)
}

// consumerSet contains a connection's consumers.
type consumerSet map[core.ConsumerID]*Consumer

func (s consumerSet) sorted() []*Consumer {
	return slices.SortedFunc(maps.Values(s), func(a, b *Consumer) int { return cmp.Compare(a.ID, b.ID) })
}

// cancel cancels each consumer for which reason returns an error.
func (s consumerSet) cancel(reason func(*Consumer) error) {
	for _, cs := range s.sorted() {
		if err := reason(cs); err != nil && !cs.detached {
			cs.cancel(err)
		}
	}
}

// consumerTimeout returns the limit from a queue's policy and arguments, or else the node's. It is 0 for none.
func (b *Broker) consumerTimeout(q *Queue) core.Time {
	if q.Rules().AckMs > 0 {
		return core.Time(q.Rules().AckMs) * core.Millisecond
	}
	return max(b.opts.AckTimeout, 0)
}

// holder implements core.Holder for a Client, whose own Drained method is the socket's.
type holder Client

func (h *holder) Lent(lends []core.Lend) {
	c := (*Client)(h)
	c.wire.Lock()
	defer c.wire.Unlock()
	c.eventTime = c.wire.Now().Mono
	var cs *Consumer
	for i := range lends {
		l := &lends[i]
		l.Again = l.Again || message.IsMarkedRedelivered(&l.Record)
		if cs == nil || cs.ID != l.Consumer {
			cs = cmp.Or(c.consumers[l.Consumer], c.deliveries.leaving[l.Consumer])
		}
		switch {
		case cs == nil || cs.detached && !cs.stopped: // the queue requeues the message
		case cs.stopped:
			cs.Settle(l.Offset, core.Unsent)
		default:
			cs.receive(l)
		}
	}
	c.Flush()
	c.wire.Wake()
}

func (h *holder) Drained(id core.ConsumerID, ready int64) {
	h.withConsumer(id, func(cs *Consumer) {
		if cs.opts.RequeueBuffered == nil {
			cs.opts.OnDrained(ready)
		} else if cs.buffer.phase == bufferDraining {
			cs.bufferDrained()
		}
	})
}

func (h *holder) Activated(id core.ConsumerID, active bool) {
	h.withConsumer(id, func(cs *Consumer) { cs.opts.OnActive(active) })
}

func (h *holder) Ended(id core.ConsumerID, err error) {
	h.withConsumer(id, func(cs *Consumer) {
		cs.remove()
		if text := cs.lossOf(err); text != "" {
			(*Client)(h).forceClose("consumer has lost its queue", text)
			return
		}
		cs.opts.OnCancel(h.broker.QueueError(cs.Queue, err))
	})
}

// lossOf describes what a consumer has lost while its node was unreachable, or returns "" if it has ended for another
// reason. Such a loss closes the connection, because client libraries do not subscribe again after a cancellation.
func (cs *Consumer) lossOf(err error) string {
	switch kind := core.KindOf(err); {
	case cs.stopped || cs.opts.Attach.Aside: // the client expects no further deliveries
	case cs.opts.CancelOnLoss:
	case kind == core.Locked:
		return fmt.Sprintf("another consumer took over queue '%s' in vhost '%s' while this node was unreachable",
			cs.Queue.Name, cs.Queue.VHost)
	case kind == core.Fenced:
		return lostQueueText(cs.Queue.Name, cs.Queue.VHost)
	}
	return ""
}

// withConsumer calls fn with the lock held, unless the consumer was detached.
func (h *holder) withConsumer(id core.ConsumerID, fn func(*Consumer)) {
	c := (*Client)(h)
	c.wire.Lock()
	defer c.wire.Unlock()
	if cs := c.consumers[id]; cs != nil {
		fn(cs)
		c.Flush()
		c.wire.Wake()
	}
}
