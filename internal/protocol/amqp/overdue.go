package amqp

import (
	"trine/internal/core"
	"trine/internal/protocol/amqp/wire"
)

// ackTimeout is how long a message may be with a client that does not acknowledge it,
// where nobody says: half an hour, as in RabbitMQ.
const ackTimeout = 30 * 60 * core.Second

// timeoutOf gives how long a queue's consumers may hold a message: the shorter of what its
// policy and its arguments say, else what holds for the node; 0: for ever.
func (f *Front) timeoutOf(q *queue) core.Time {
	if q.Rules.AckMs > 0 {
		return core.Time(q.Rules.AckMs) * core.Millisecond
	}
	return max(f.o.AckTimeout, 0)
}

// ackTimesChanged gives all consumers the time to acknowledge that policies now say.
func (f *Front) ackTimesChanged() {
	for _, c := range f.openConns() {
		c.w.Lock()
		for _, cs := range c.consumers {
			if q := f.view.Queue(c.vhost, cs.queue.Name); q != nil && q.Stream.ID == cs.queue.Stream.ID {
				cs.timeout = f.timeoutOf(q)
			}
		}
		c.lookAtAcks()
		c.w.Unlock()
	}
}

// lookAtAcks looks at once for messages that were with the client for too long.
func (c *conn) lookAtAcks() {
	c.ackAt = max(c.now, 1)
	c.w.TickAt(c.ackAt)
}

// handOut notes that a message is in the client's hands.
func (ch *channel) handOut(d delivery) {
	c := ch.c
	d.At = c.now
	ch.unacked.Add(d)
	if t := d.By.timeout; t != 0 && (c.ackAt == 0 || d.At+t < c.ackAt) {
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
		if d == nil || d.By.timeout == 0 || ch.closing {
			continue
		}
		t := d.By.timeout
		if d.At+t > now {
			c.ackAt = earlier(c.ackAt, d.At+t)
			continue
		}
		ch.fail(wire.Errorf(wire.PreconditionFailed, "delivery acknowledgement on channel %d timed out. "+
			"Timeout value used: %d ms. This timeout value can be configured, see consumers doc guide to "+
			"learn more", ch.id, t/core.Millisecond))
	}
	return c.ackAt
}
