package mqtt

import (
	"context"
	"errors"
	"math"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/mapping"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/util/memory"
)

// replayOutputMax is how much output may be unsent before the next page of retained messages is written.
const replayOutputMax = 256 << 10

// spaceCheckInterval is how often a replay that waits for the session's queue checks that queue's disks.
const spaceCheckInterval = 100 * time.Millisecond

// errOutOfSpace means that a session's queue cannot store messages until its consumer has freed disk space.
var errOutOfSpace = errors.New("the session's queue is out of disk space")

// errLargePage means that retained messages should be sent from their store, so that all subscribers share one copy.
var errLargePage = errors.New("the retained messages are too large to be copied to the session's queue")

// replayedMax is the number of retained messages that a replay through the session's queue is designed for.
const replayedMax = 1_000_000

// replayState keeps a retained message that is replayed for a new subscription from following a newer message of its
// topic. A publisher stores a retained message before it routes it, so the newer one has a higher version.
type replayState struct {
	readers  int              // replays that are reading the store
	queued   int              // replayed messages in the session's queue
	versions map[string]int64 // of the messages with the Retain flag that were delivered meanwhile, by topic
	drained  chan struct{}    // closed when the output is empty or a page is acknowledged, or nil
}

// passed records that a message has left its queue.
func (r *replayState) passed(m *mapping.Stored) {
	switch {
	case r.readers+r.queued == 0:
	case m.Replayed():
		r.finish(0, min(r.queued, 1))
	case m.Retain && len(r.versions) < replayedMax:
		if r.versions == nil {
			r.versions = map[string]int64{}
		}
		r.versions[m.Topic] = max(r.versions[m.Topic], m.Version)
	}
}

func (r *replayState) finish(readers, queued int) {
	if r.readers, r.queued = r.readers-readers, r.queued-queued; r.readers+r.queued == 0 {
		r.versions = nil
	}
}

func (r *replayState) outdated(m *mapping.Stored) bool {
	return m.Replayed() && r.versions[m.Topic] > m.Version
}

// wakeup returns a channel that wakeReplay closes.
func (r *replayState) wakeup() chan struct{} {
	if r.drained == nil {
		r.drained = make(chan struct{})
	}
	return r.drained
}

func (o *outbound) wakeReplay() {
	if o.replay.drained != nil {
		close(o.replay.drained)
		o.replay.drained = nil
	}
}

// scan passes the retained messages for a subscription to page, without those that the user may not read.
func (c *conn) scan(ctx context.Context, filter string, from core.Offset, page func([]*mapping.Message) error) error {
	_, err := c.server.scanRetained(ctx, c.VHost(), filter, from, math.MaxInt32, func(found []retainedMessage) error {
		messages := make([]*mapping.Message, 0, len(found))
		c.locked(func() {
			now, permitted := c.wire.Now(), c.Rights().Topic(c.server.settings.Exchange)
			if c.Rights().Delegated() { // the backend has allowed the filter, and is not asked about each topic
				permitted = nil
			}
			for _, m := range found {
				aged := mapping.AgedTime(now, m.stored)
				if m.expires != 0 {
					m.Properties.MessageExpiry = wire.Some(mapping.SecondsLeft(aged, m.expires))
				}
				if (m.expires == 0 || m.expires > aged) && (permitted == nil || permitted.MayRead(c.server.RoutingKey(m.Topic))) {
					messages = append(messages, m.Message)
				}
			}
		})
		return page(messages)
	})
	return err
}

// replayToQueue puts the retained messages for a subscription into the session's queue. They are then delivered like
// any other message, also after a reconnection. It returns errOutOfSpace instead of waiting for disk space.
func (c *conn) replayToQueue(ctx context.Context, q *model.Queue, filter string) error {
	var publisher *model.Publisher
	var r router
	stored := make(chan struct{}, 1)
	defer c.locked(func() {
		if publisher != nil {
			c.outbound.replay.finish(0, min(c.outbound.replay.queued, publisher.Unconfirmed()))
			publisher.Close()
		}
	})
	return c.scan(ctx, filter, 0, func(messages []*mapping.Message) error {
		if len(messages) == 0 {
			return nil
		}
		if c.Broker().OutOfSpace(q) {
			return errOutOfSpace
		}
		reserved, err := c.reserveCopies(ctx, messages, publisher == nil)
		if err != nil {
			return err
		}
		defer reserved.Release()
		waiting := true
		c.locked(func() {
			if publisher == nil {
				publisher = c.openChannel().NewPublisher(model.PublisherOptions{OnOutcomes: func([]model.Outcome) {
					if publisher.Unconfirmed() == 0 && len(stored) == 0 {
						stored <- struct{}{}
					}
				}})
				publisher.RetryUnavailable()
			}
			c.outbound.replay.queued += len(messages)
			now := c.wire.Now()
			for _, m := range messages {
				m.ID, m.RetainedFor = randomID(), filter
				r.setTopic(c.server, m.Topic)
				r.enqueue(publisher, m, now, q)
			}
		})
		for waiting {
			select {
			case <-stored:
				c.locked(func() { waiting = publisher.Unconfirmed() > 0 })
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(spaceCheckInterval):
				if c.Broker().OutOfSpace(q) {
					return errOutOfSpace
				}
			}
		}
		return nil
	})
}

// reserveCopies reserves the memory to store a page in the session's queue. It can return errLargePage only for the
// first page, because the replay then starts again.
func (c *conn) reserveCopies(ctx context.Context, page []*mapping.Message, first bool) (memory.Reservation, error) {
	size := 0
	for _, m := range page {
		size += len(m.Payload)
	}
	switch {
	case size <= sharedPayloadMin:
		return memory.Reservation{}, nil
	case size > retainedReadBytes && first:
		return memory.Reservation{}, errLargePage
	}
	return c.Broker().Budget().Account().Reserve(ctx, memory.Conversion, size, size)
}

// replayQueued puts the retained messages for some subscriptions into the session's queue, which may be nil. It returns
// the filters whose messages must be sent directly instead. That is so if they are large or would count toward the queue's
// limits, or if the queue is out of disk space, because waiting for it would keep the client from freeing it.
func (c *conn) replayQueued(ctx context.Context, q *model.Queue, filters []string) (remaining []string, err error) {
	if q != nil && c.server.limited(q) {
		return filters, nil
	}
	for ; len(filters) > 0 && q != nil; filters = filters[1:] {
		if err := c.replayToQueue(ctx, q, filters[0]); errors.Is(err, errOutOfSpace) || errors.Is(err, errLargePage) {
			break
		} else if err != nil {
			return nil, err
		}
	}
	return filters, nil
}

// replayDirectly sends the retained messages for a subscription with QoS 0. It calls slow before it waits for the client.
func (c *conn) replayDirectly(ctx context.Context, filter string, slow func()) error {
	return c.scan(ctx, filter, 0, func(messages []*mapping.Message) error {
		var drained chan struct{}
		c.locked(func() {
			sub, sent := c.subs.get(filter), 0
			if sub == nil || c.stage != connected || c.inputEnded {
				return
			}
			for _, m := range messages {
				if m.QoS = 0; sub.id != 0 {
					m.Properties.SubscriptionIDs = []uint32{sub.id}
				}
				if c.outbound.replay.versions[m.Topic] <= m.Version && c.writePublish(&m.Publish) {
					sent++
				}
			}
			if c.CountRelayed(sent); c.wire.Out().Len() > replayOutputMax {
				drained = c.outbound.replay.wakeup()
			}
		})
		if drained == nil {
			return nil
		}
		slow()
		select {
		case <-drained:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}

// replayUnqueued sends the retained messages for some subscriptions with QoS 0. It returns when that is done, or when it
// continues in the background at the client's pace.
func (c *conn) replayUnqueued(ctx context.Context, filters []string) {
	waitCtx, proceed := context.WithCancel(ctx)
	defer proceed()
	c.locked(func() {
		c.outbound.replay.readers++
		c.start(&c.outbound.replaying, func(ctx context.Context) error {
			defer proceed()
			defer c.locked(func() { c.outbound.replay.finish(1, 0) })
			for _, filter := range filters {
				if err := c.replayDirectly(ctx, filter, proceed); err != nil {
					return err
				}
			}
			return nil
		})
	})
	<-waitCtx.Done()
}
