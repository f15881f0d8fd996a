package mqtt

import (
	"context"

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

	unsuback := &wire.Unsuback{PacketID: p.PacketID}
	queued := map[string]*subscription{}
	var shared []string
	var q *model.Queue
	c.locked(func() {
		if q = c.queue; c.stage != connected { // resuming may have failed
			return
		}
		for _, filter := range p.Filters {
			subs := c.subs.named(filter)
			if len(subs) == 0 {
				unsuback.Reasons = append(unsuback.Reasons, wire.NoSubscriptionExisted)
				continue
			}
			unsuback.Reasons = append(unsuback.Reasons, wire.Success)
			for _, sub := range subs {
				switch c.subs.remove(sub); {
				case sub.relayed != nil:
					sub.relayed.remove(filter)
				case isShared(filter):
					shared = append(shared, filter)
					c.leaveGroup(sub.consumer)
				default:
					queued[sub.Filter], c.outbound.resubscribed = nil, true
				}
			}
		}
		if len(queued) > 0 && c.persistent() && len(c.outbound.inFlight) > 0 {
			c.changes()
		}
		c.pump()
	})
	if len(queued) > 0 {
		err = c.server.rebind(ctx, nil, q, queued)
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
