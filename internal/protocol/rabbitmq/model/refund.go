package model

import (
	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/util/memory"
)

// WindowBytes limits the bytes that are on their way from a queue to a consumer's socket.
const WindowBytes = 1 << 20

const (
	// refundBytesMin is how much a busy consumer receives before its byte credit is refunded.
	refundBytesMin = WindowBytes / 8
	// refundDelay is how long a consumer is idle before it gets a full window, because the queue may have charged
	// more bytes than were sent.
	refundDelay = 20 * core.Millisecond
)

// refunds lists a connection's consumers whose byte credit must be returned to their queues.
type refunds struct {
	consumers []*Consumer
	due       core.Time // of the next check for idle consumers, or 0
	unsent    int       // bytes of deliveries that the socket may not have accepted yet
}

type refundState struct {
	listed    bool
	bytes     int64 // delivered but not refunded
	lastBytes int64 // at the previous check, or -1
}

func (c *Client) scheduleRefund(cs *Consumer, size int) {
	cs.buffer.remove(size)
	if cs.refund.bytes += int64(size); cs.refund.listed {
		return
	}
	cs.refund.listed, cs.refund.lastBytes = true, -1
	if len(c.refunds.consumers) == 0 {
		c.refunds.due = c.wire.Now().Mono + refundDelay
		c.wire.TickAt(c.refunds.due)
	}
	c.refunds.consumers = append(c.refunds.consumers, cs)
}

func (c *Client) refundIdle(now core.Time) {
	if c.refunds.due == 0 || now < c.refunds.due {
		return
	}
	c.refunds.due = 0
	if c.refund(true); len(c.refunds.consumers) > 0 {
		c.refunds.due = now + refundDelay
	}
}

// backlogged reports whether the client must read its deliveries before it gets more, because memory is low.
func (c *Client) backlogged() bool {
	return c.refunds.unsent > memory.Small && socket.Backlogged(c.wire)
}

// refund returns byte credit to the queues while the socket keeps up, which also releases the memory that
// they have reserved. checkIdle is set once per refundDelay.
func (c *Client) refund(checkIdle bool) {
	if c.wire.Out().Len() > WindowBytes/2 || c.refunds.unsent > WindowBytes/2 || c.backlogged() {
		return
	}
	remaining := c.refunds.consumers[:0]
	for _, cs := range c.refunds.consumers {
		r := &cs.refund
		switch {
		case cs.detached || cs.stopped:
			r.listed = false
		case checkIdle && r.bytes == r.lastBytes:
			// Buffered messages still occupy the window, so the queue must not get another one. It must release their
			// reservation nevertheless, or clients that acknowledge slowly would delay large messages for all others.
			// Negative credit reduces only the window. The last buffered message schedules another refund.
			if cs.buffer.messages > 0 {
				cs.credit(core.Credit{Bytes: -WindowBytes})
			}
			cs.credit(core.Credit{Bytes: r.bytes + WindowBytes})
			*r = refundState{}
		default:
			if r.bytes >= refundBytesMin {
				cs.credit(core.Credit{Bytes: r.bytes})
				r.bytes, r.lastBytes = 0, -1
			}
			if remaining = append(remaining, cs); checkIdle {
				r.lastBytes = r.bytes
			}
		}
	}
	clear(c.refunds.consumers[len(remaining):])
	c.refunds.consumers = remaining
}
