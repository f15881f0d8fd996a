package mqtt

import (
	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/mqtt/session"
)

// deliveredIDs remembers the QoS 2 messages that a client was recently sent. A failover can route a message twice.
type deliveredIDs struct {
	set   map[uint64]struct{}
	order []deliveredID // oldest first

	addedAt    core.Stamp // when the last one was added, at the latest
	added      bool       // since the last check
	checkAt    core.Time  // when expireDelivered is due, or 0
	queueStamp core.Stamp // of the last message from the session's queue since that check, or 0
}

type deliveredID struct {
	id    uint64
	stamp core.Stamp // when it was enqueued; 0 if an earlier connection has delivered it
}

func (d *deliveredIDs) contains(id uint64) bool {
	_, ok := d.set[id]
	return ok
}

// add remembers a message, and forgets those that the registry would forget.
func (d *deliveredIDs) add(id uint64, stamp core.Stamp) {
	if d.set == nil {
		d.set = map[uint64]struct{}{}
	}
	if n := len(d.order); n > 0 && d.order[n-1].stamp == 0 && stamp != 0 {
		for i := range d.order {
			d.order[i].stamp = stamp
		}
	}
	for len(d.order) > 0 && (len(d.order) >= session.DeliveredMax || d.order[0].stamp < stamp-session.DeliveredAge) {
		delete(d.set, d.order[0].id)
		d.order = d.order[1:]
	}
	d.set[id], d.order = struct{}{}, append(d.order, deliveredID{id, stamp})
}

const deliveredCheckInterval = core.Time(session.DeliveredAge) * core.Millisecond

// rememberDelivered adds a message to the delivered ones, and makes sure that it will be forgotten.
func (c *conn) rememberDelivered(id uint64, stamp core.Stamp) {
	d := &c.outbound.delivered
	if d.add(id, stamp); d.checkAt == 0 {
		d.checkAt = c.wire.Now().Mono + deliveredCheckInterval
		c.wire.TickAt(d.checkAt)
	}
	d.added = true
}

// expireDelivered forgets the delivered messages once the session's queue has passed the time in which a repetition could
// have reached it, or has been empty since then. It returns when to call it again, or 0.
func (c *conn) expireDelivered(now core.Now) core.Time {
	o, d := &c.outbound, &c.outbound.delivered
	if d.checkAt == 0 || now.Mono < d.checkAt {
		return d.checkAt
	}
	idle := d.queueStamp == 0 && o.idle() && c.wire.Out().Len() == 0
	if d.added {
		d.addedAt = now.Wall
	} else if idle || d.queueStamp > d.addedAt+session.DeliveredAge {
		*d = deliveredIDs{}
		return 0
	}
	d.added, d.queueStamp, d.checkAt = false, 0, now.Mono+deliveredCheckInterval
	return d.checkAt
}
