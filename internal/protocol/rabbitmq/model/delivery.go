package model

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front/socket"
)

// deliveryTracker is the flow control of a connection's consumers. It follows each delivery from the output to the socket.
// Only when the socket has accepted a message does its byte credit return, and does it leave its queue if it needs no
// acknowledgment.
type deliveryTracker struct {
	unwritten []unwrittenDelivery // in the order of the output
	// leaving has the detached consumers that their queues must keep until AcceptWhenWritten has completed.
	leaving map[core.ConsumerID]*Consumer

	refunds     []*Consumer // those whose byte credit must be returned to their queues
	idleCheckAt core.Time   // or 0
}

// unwrittenDelivery is one or more consecutive messages of a consumer.
type unwrittenDelivery struct {
	consumer *Consumer
	end      uint64      // the position in the output after the last message
	bytes    int         // of credit
	offset   core.Offset // of the last message, if accept is set

	refund, accept bool
}

// trackDelivery returns the entry for the message that a consumer has just added to the output.
func (cs *Consumer) trackDelivery() *unwrittenDelivery {
	c := cs.channel.client
	t, out := &c.deliveries, c.wire.Out()
	end := out.Position()
	if n := len(t.unwritten); n > 0 {
		last := &t.unwritten[n-1]
		if sameWrite := last.end > end-uint64(out.Len()); sameWrite && last.consumer == cs && !last.accept {
			last.end = end
			return last
		}
	}
	cs.unwritten++
	t.unwritten = append(t.unwritten, unwrittenDelivery{consumer: cs, end: end})
	return &t.unwritten[len(t.unwritten)-1]
}

// AcceptWhenWritten acknowledges the message that was just added to the output, once the socket has accepted it. If the
// connection ends before that, the message is requeued. Use it for deliveries that the client does not acknowledge.
func (cs *Consumer) AcceptWhenWritten(offset core.Offset) {
	if !cs.detached {
		d := cs.trackDelivery()
		d.accept, d.offset = true, offset
		cs.unaccepted++
	}
}

// OutputClosed records that the socket writes no more. A protocol that postpones Closed must call it in its place.
func (c *Client) OutputClosed() { c.deliveries.completeWritten(c.wire, true) }

// completeWritten completes the deliveries that the socket has accepted. If it is closed, the others are requeued.
func (t *deliveryTracker) completeWritten(w socket.Wire, closed bool) {
	written, n := socket.Written(w), 0
	for ; n < len(t.unwritten) && (closed || t.unwritten[n].end <= written); n++ {
		d := &t.unwritten[n]
		d.consumer.unwritten--
		if d.refund && !closed {
			t.scheduleRefund(w, d.consumer, d.bytes)
		}
		d.complete(d.end <= written)
	}
	t.unwritten = slices.Delete(t.unwritten, 0, n)
}

// complete finishes AcceptWhenWritten, if that is pending.
func (d *unwrittenDelivery) complete(written bool) {
	if !d.accept {
		return
	}
	d.accept = false
	cs := d.consumer
	cs.unaccepted--
	if written { // otherwise, the consumer is about to be detached, which requeues the message
		cs.Settle(d.offset, core.Accept)
	}
	if leaving := cs.channel.client.deliveries.leaving; cs.unaccepted == 0 && leaving[cs.ID] != nil {
		delete(leaving, cs.ID)
		cs.detachFromQueue(true, func() {})
	}
}

// detachWhenWritten stops a removed consumer, and keeps its messages until the socket accepts them or is closed.
func (cs *Consumer) detachWhenWritten() {
	t := &cs.channel.client.deliveries
	if t.leaving == nil {
		t.leaving = map[core.ConsumerID]*Consumer{}
	}
	t.leaving[cs.ID] = cs
	cs.Stop(0)
}

// acceptUnwritten completes AcceptWhenWritten without waiting for the socket.
func (cs *Consumer) acceptUnwritten() {
	deliveries := cs.channel.client.deliveries.unwritten
	for i := 0; cs.unaccepted > 0; i++ {
		if deliveries[i].consumer == cs {
			deliveries[i].complete(true)
		}
	}
}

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

func (t *deliveryTracker) scheduleRefund(w socket.Wire, cs *Consumer, size int) {
	if cs.refund.bytes += int64(size); cs.refund.listed {
		return
	}
	cs.refund.listed, cs.refund.lastBytes = true, -1
	if len(t.refunds) == 0 {
		t.idleCheckAt = w.Now().Mono + refundDelay
		w.TickAt(t.idleCheckAt)
	}
	t.refunds = append(t.refunds, cs)
}

func (t *deliveryTracker) refundIdle(now core.Time) {
	if t.idleCheckAt == 0 || now < t.idleCheckAt {
		return
	}
	t.idleCheckAt = 0
	t.refund(true)
	if len(t.refunds) > 0 {
		t.idleCheckAt = now + refundDelay
	}
}

// refund returns byte credit to the queues, which also releases the memory that they have reserved. checkIdle is set
// once per refundDelay.
func (t *deliveryTracker) refund(checkIdle bool) {
	remaining := t.refunds[:0]
	for _, cs := range t.refunds {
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
	clear(t.refunds[len(remaining):])
	t.refunds = remaining
	if len(remaining)+len(t.unwritten) == 0 {
		t.unwritten = nil // an idle connection keeps no buffer
	}
}
