package model

import "trine/internal/core"

// WindowBytes limits the bytes that are on their way from a queue to a consumer's socket.
const WindowBytes = 1 << 20

const (
	// These are the bounds of refundState.threshold.
	refundBytesMin = core.AllowanceMin / 2
	refundBytesMax = WindowBytes / 8
	// refundDelay is how long a consumer is idle before it gets a full window, because the queue may have charged
	// more bytes than were sent.
	refundDelay = 20 * core.Millisecond
)

// refunds lists a connection's consumers whose byte credit must be returned to their queues.
type refunds struct {
	consumers []*Consumer
	due       core.Time // of the next check for idle consumers, or 0
}

type refundState struct {
	listed    bool
	bytes     int64 // written to the socket or skipped, but not refunded
	lastBytes int64 // at the previous check, or -1
	total     int64 // refunded since the consumer was last idle
}

// threshold returns how much a busy consumer receives before its byte credit is refunded. It stays below the
// core.Allowance that the consumer has earned, because the queue sends no more than that.
func (r *refundState) threshold() int64 {
	return min(max((r.total-core.BufferedBytes)/32, refundBytesMin), refundBytesMax)
}

func (c *Client) scheduleRefund(cs *Consumer, size int) {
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

// refund returns byte credit to the queues, which also releases the memory that they have reserved. checkIdle is set
// once per refundDelay.
func (c *Client) refund(checkIdle bool) {
	remaining := c.refunds.consumers[:0]
	for _, cs := range c.refunds.consumers {
		r := &cs.refund
		switch {
		case cs.detached || cs.stopped:
			r.listed = false
		case checkIdle && r.bytes == r.lastBytes && cs.unwritten > 0:
			r.listed = false // until the socket accepts more
		case checkIdle && r.bytes == r.lastBytes:
			// Buffered messages still occupy the window and its memory. The last of them schedules another refund.
			if cs.buffer.messages == 0 {
				cs.credit(core.Credit{Bytes: r.bytes + WindowBytes, Surplus: WindowBytes})
			} else if r.bytes > 0 {
				cs.credit(core.Credit{Bytes: r.bytes})
			}
			*r = refundState{}
		default:
			if r.bytes >= r.threshold() {
				cs.credit(core.Credit{Bytes: r.bytes})
				r.total, r.bytes, r.lastBytes = r.total+r.bytes, 0, -1
			}
			if remaining = append(remaining, cs); checkIdle {
				r.lastBytes = r.bytes
			}
		}
	}
	clear(c.refunds.consumers[len(remaining):])
	c.refunds.consumers = remaining
	if len(remaining)+len(c.unwritten.deliveries) == 0 {
		c.unwritten.deliveries = nil // an idle connection keeps no buffer
	}
}
