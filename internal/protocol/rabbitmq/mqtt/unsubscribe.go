package mqtt

import (
	"context"
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

// handleUnsubscribe needs no permission: a client may always stop receiving messages.
func (c *conn) handleUnsubscribe(body []byte) error {
	p := &wire.Unsubscribe{}
	if err := p.Decode(c.version, body); err != nil {
		return err
	}
	c.start(&c.operation, func(ctx context.Context) error {
		return c.server.withTimeout(ctx, func(ctx context.Context) error { return c.unsubscribe(ctx, p) })
	})
	return nil
}

func (c *conn) unsubscribe(ctx context.Context, p *wire.Unsubscribe) (err error) {
	var resuming *task
	c.locked(func() { resuming = c.outbound.resuming })
	resuming.wait(ctx)

	var q *model.Queue
	c.locked(func() {
		for _, filter := range p.Filters {
			if slices.ContainsFunc(c.subs.named(filter), (*subscription).queued) {
				q = c.queue
			}
		}
	})
	var end core.Offset
	if q != nil {
		if end, err = c.server.queueEnd(ctx, q); err != nil {
			return err
		}
	}

	unsuback := &wire.Unsuback{PacketID: p.PacketID}
	unbound := map[string]*subscription{}
	var shared []string
	var mustCommit bool
	c.locked(func() {
		if c.stage != connected { // resuming may have failed
			return
		}
		var queued []*subscription
		unsuback.Reasons, queued, shared = c.removeSubscriptions(p.Filters)
		o := &c.outbound
		for _, sub := range queued {
			unbound[sub.Filter], o.resubscribed = nil, true
		}
		if len(queued) > 0 && o.next < end {
			o.removed.add(queued, end)
			mustCommit = c.persistent()
		}
		if len(queued) > 0 && c.persistent() && len(o.inFlight) > 0 {
			c.changes()
		}
		c.pump()
	})
	if mustCommit { // the next connection must find the subscription in the bindings or in the session
		err = c.commit(ctx)
	}
	if len(unbound) > 0 && err == nil {
		err = c.server.rebind(ctx, nil, q, unbound)
	}
	for i := 0; i < len(shared) && err == nil; i++ {
		err = c.server.leave(ctx, c.key(), shared[i])
	}
	if err == nil {
		c.locked(func() {
			if !c.send(unsuback) {
				err = violation(wire.PacketTooLarge, "UNSUBACK exceeds the client's Maximum Packet Size")
			}
		})
	}
	return err
}

// removeSubscriptions removes the subscriptions for some filters from the connection. It returns the reason codes, the
// subscriptions that are bindings of the session's queue, and the filters of the shared ones.
func (c *conn) removeSubscriptions(filters []string) (reasons []wire.Reason, queued []*subscription, shared []string) {
	for _, filter := range filters {
		subs := c.subs.named(filter)
		if len(subs) == 0 {
			reasons = append(reasons, wire.NoSubscriptionExisted)
			continue
		}
		reasons = append(reasons, wire.Success)
		for _, sub := range subs {
			switch c.subs.remove(sub); {
			case sub.queued():
				queued = append(queued, sub)
			case sub.relayed != nil:
				sub.relayed.remove(filter)
			default:
				shared = append(shared, filter)
				c.leaveGroup(sub.consumer)
			}
		}
	}
	return reasons, queued, shared
}

// leaveGroup stops the deliveries of a shared subscription. The client can still acknowledge those that it has.
func (c *conn) leaveGroup(consumer *model.Consumer) {
	o := &c.outbound
	o.requeuePending(consumer)
	consumer.Stop(int32(c.window))
	o.leaving = append(o.leaving, consumer)
	c.detachLeft()
}

// detachLeft detaches the consumers of groups that the client has left, once it has acknowledged their messages.
func (c *conn) detachLeft() {
	o := &c.outbound
	busy := map[*model.Consumer]bool{}
	for _, f := range o.inFlight {
		busy[f.consumer] = true
	}
	remaining := o.leaving[:0]
	for _, consumer := range o.leaving {
		if busy[consumer] {
			remaining = append(remaining, consumer)
		} else {
			consumer.DetachGracefully(nil)
		}
	}
	o.leaving = remaining
}
