package model

import (
	"trine/internal/core"
	"trine/internal/front/audit"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
)

type (
	// Queue is a queue or a stream.
	Queue = topology.Queue
	// Exchange is an exchange.
	Exchange = topology.Exchange
)

// ChannelHandler is the protocol's side of a Channel. Its methods are called with the lock held.
type ChannelHandler interface {
	// Resume is called after a step of an operation that had to wait. If the channel is no longer Busy, the protocol
	// continues with the frames that it has held back.
	Resume()
	// Describe sets the fields that only the protocol knows, such as Unacked.
	Describe(info *ChannelInfo)
}

// Channel is a scope for operations, publishers and consumers: an AMQP 0-9-1 channel, an AMQP 1.0 session, or all of
// a stream connection. Operations may overlap. To keep them in order, start none while the channel is Busy.
type Channel struct {
	client   *Client
	handler  ChannelHandler
	number   uint16
	closed   bool
	released bool

	hasClosedBuffers bool   // a consumer waits for ResumeConsumers
	bufferClosings   uint64 // counts how often a consumer has requeued its buffered messages

	pending        int       // steps in progress
	remoteCalls    int       // those that wait for the broker API
	lastCallAt     core.Time // when the last call began
	inspectedQueue *Queue    // the queue of that call, if it reads message counts

	noWait      bool          // see SetNoWait
	unconfirmed core.Revision // of the channel's last change

	consumers  []*Consumer // oldest first
	publishers []*Publisher
	temporary  []*Queue        // deleted with the channel
	unaudited  []*audit.Record // of the changes in progress

	writes    acl.Writes
	exchange  exchangeCache
	routes    routeCache
	counter   topology.Counter
	published publishCounters
}

// OpenChannel opens a channel with an unused number. It fails if the user's channel limit is reached. The channel of
// a stream or MQTT connection does not count toward that limit.
func (c *Client) OpenChannel(number uint16, h ChannelHandler) (*Channel, error) {
	if b := c.broker; c.countsChannels() {
		limit := b.userLimit(c.Auth.LocalUser(), auth.ChannelsMax)
		if !b.usage.addChannel(c.Auth.LocalUser(), limit) {
			return nil, notAllowed("number of channels opened for user '%s' has reached the maximum allowed user "+
				"limit of (%d)", c.User(), limit)
		}
		if limit >= 0 {
			b.publishUsage()
		}
		b.churn.ChannelsOpened.Add(1)
	}
	ch := &Channel{client: c, handler: h, number: number}
	if c.channels == nil {
		c.channels, c.consumers = map[uint16]*Channel{}, consumerSet{}
		c.broker.registry.startCounting(c)
	}
	c.channels[number] = ch
	ch.publishChannel("channel.created")
	return ch, nil
}

func (c *Client) countsChannels() bool {
	return c.protocol != Stream && !c.protocol.IsMQTT() && !c.local()
}

// Client returns the channel's connection.
func (ch *Channel) Client() *Client { return ch.client }

// Busy reports whether an operation is waiting for a result.
func (ch *Channel) Busy() bool { return ch.pending > 0 }

// Active reports whether the channel and its connection still deliver results.
func (ch *Channel) Active() bool { return !ch.closed && ch.client.active() }

// Close abandons the pending operations, closes the publishers, detaches the consumers and deletes the temporary
// queues. It then calls done, which may be nil. The channel's number stays in use until Release.
func (ch *Channel) Close(done func()) {
	pending := newCountdown(done)
	if !ch.closed {
		ch.closed = true
		ch.abandonAudits()
		ch.client.Flush()
		publishers, consumers, temporary := ch.publishers, ch.consumers, ch.temporary
		ch.publishers, ch.consumers, ch.temporary = nil, nil, nil // or each one would search its list
		for _, p := range publishers {
			p.Close()
		}
		for i := 1; i < len(consumers); i++ { // they must not receive what the earlier ones leave behind
			consumers[i].withdrawCredit()
		}
		for _, cs := range consumers {
			cs.Detach(pending.add())
		}
		for _, q := range temporary {
			ch.DeleteTemporaryQueue(q, pending.add())
		}
	}
	pending.done()
}

// Release removes a closed channel from its connection and from the user's count of channels.
func (ch *Channel) Release() {
	if ch.released {
		return
	}
	c := ch.client
	ch.released = true
	ch.publishChannel("channel.closed")
	ch.collectCounters()
	if b := c.broker; c.countsChannels() {
		b.churn.ChannelsClosed.Add(1)
		b.usage.removeChannel(c.Auth.LocalUser())
		if b.userLimit(c.Auth.LocalUser(), auth.ChannelsMax) >= 0 {
			b.publishUsageSoon()
		}
	}
	delete(c.channels, ch.number)
}

// Suspend makes the channel Busy. Call the result once, with the lock held. It runs then and ChannelHandler.Resume,
// unless the channel was closed.
func (ch *Channel) Suspend() (resume func(then func())) {
	ch.pending++
	called := false
	return func(then func()) {
		core.Assert(!called, "channel operation completed twice")
		called = true
		if ch.pending--; ch.Active() {
			then()
			ch.handler.Resume()
		}
	}
}

// Await is like Suspend, but for a callback of the broker API: call the result without the lock.
func (ch *Channel) Await() (resume func(then func())) {
	c, next := ch.client, ch.Suspend()
	ch.remoteCalls++
	ch.lastCallAt, ch.inspectedQueue = c.wire.Now().Mono, nil
	return func(then func()) {
		c.locked(func() {
			ch.remoteCalls--
			next(then)
		})()
	}
}

// Sync calls done once this node's metadata includes every earlier change. Call it before reporting that an object
// does not exist.
func (ch *Channel) Sync(done func(error)) {
	op := operation{ch, done}
	op.check(op.afterSync(func() error {
		done(nil)
		return nil
	}))
}

// operation is a request in progress. Each of its steps returns an error, which ends it, or nil after it has either
// reported success or scheduled the next step.
type operation struct {
	*Channel
	fail func(error)
}

// newOperation returns an operation that reports errors to done, and the function that reports success.
func newOperation[T any](ch *Channel, done func(T, error)) (operation, func(T) error) {
	var zero T
	return operation{ch, func(err error) { done(zero, err) }}, func(result T) error {
		done(result, nil)
		return nil
	}
}

// check ends the operation if a step has failed.
func (op operation) check(err error) {
	if err != nil {
		op.fail(err)
	}
}

// succeed ends an operation that has no result.
func (op operation) succeed() error {
	op.fail(nil)
	return nil
}

// await returns the function with which a callback of the broker API runs the next step.
func (op operation) await() func(step func() error) {
	resume := op.Await()
	return func(step func() error) { resume(func() { op.check(step()) }) }
}

func (op operation) afterSync(step func() error) error {
	resume := op.await()
	op.client.broker.core.Cluster().Sync(func(err error) {
		resume(func() error {
			if err != nil {
				return metadataError(err)
			}
			return step()
		})
	})
	return nil
}

func (op operation) afterBarrier(q *Queue, step func() error) error {
	op.QueueBarrier(q, func() { op.check(step()) })
	return nil
}
