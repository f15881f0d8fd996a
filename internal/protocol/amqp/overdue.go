package amqp

import (
	"trine/internal/core"
	"trine/internal/protocol/amqp/model"
	"trine/internal/protocol/amqp/wire"
)

// lookAtAcks looks at once for messages that were with the client for too long.
func (c *conn) lookAtAcks() {
	c.ackAt = max(c.EventTime(), 1)
	c.w.TickAt(c.ackAt)
}

// handOut notes that a message is in the client's hands.
func (ch *channel) handOut(d delivery) {
	c := ch.c
	d.At = c.EventTime()
	ch.unacked.Add(d)
	if t := d.By.Timeout; t != 0 && (c.ackAt == 0 || d.At+t < c.ackAt) {
		c.ackAt = d.At + t
		c.w.TickAt(c.ackAt)
	}
}

// overdue closes the channels whose oldest message is with the client for too long, and
// gives when to look again, or 0. What they hold goes back.
func (c *conn) overdue(now core.Time) core.Time {
	if c.ackAt == 0 || now < c.ackAt {
		return c.ackAt
	}
	c.ackAt = 0
	for _, ch := range c.sortedChannels() {
		d := ch.unacked.Oldest()
		if d == nil || d.By.Timeout == 0 || ch.closing {
			continue
		}
		t := d.By.Timeout
		if d.At+t > now {
			c.ackAt = model.Earlier(c.ackAt, d.At+t)
			continue
		}
		ch.fail(wire.Errorf(wire.PreconditionFailed, "delivery acknowledgement on channel %d timed out. "+
			"Timeout value used: %d ms. This timeout value can be configured, see consumers doc guide to "+
			"learn more", ch.id, t/core.Millisecond))
	}
	return c.ackAt
}
