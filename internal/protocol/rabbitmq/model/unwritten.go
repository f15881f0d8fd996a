package model

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front/socket"
)

// unwritten tracks a connection's deliveries from the output to the socket. Only when the socket has accepted a message
// does its byte credit return, and does it leave its queue if it needs no acknowledgment.
type unwritten struct {
	deliveries []unwrittenDelivery // in the order of the output
	// leaving has the detached consumers that their queues must keep until AcceptWhenWritten has completed.
	leaving map[core.ConsumerID]*Consumer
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
	u, out := &c.unwritten, c.wire.Out()
	end := out.Position()
	if n := len(u.deliveries); n > 0 {
		last := &u.deliveries[n-1]
		if sameWrite := last.end > end-uint64(out.Len()); sameWrite && last.consumer == cs && !last.accept {
			last.end = end
			return last
		}
	}
	cs.unwritten++
	u.deliveries = append(u.deliveries, unwrittenDelivery{consumer: cs, end: end})
	return &u.deliveries[len(u.deliveries)-1]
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
func (c *Client) OutputClosed() { c.completeWritten(true) }

// completeWritten completes the deliveries that the socket has accepted. If it is closed, the others are requeued.
func (c *Client) completeWritten(closed bool) {
	u, written, n := &c.unwritten, socket.Written(c.wire), 0
	for ; n < len(u.deliveries) && (closed || u.deliveries[n].end <= written); n++ {
		d := &u.deliveries[n]
		d.consumer.unwritten--
		if d.refund && !closed {
			c.scheduleRefund(d.consumer, d.bytes)
		}
		d.complete(d.end <= written)
	}
	u.deliveries = slices.Delete(u.deliveries, 0, n)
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
	if leaving := cs.channel.client.unwritten.leaving; cs.unaccepted == 0 && leaving[cs.ID] != nil {
		delete(leaving, cs.ID)
		cs.detachFromQueue(true, func() {})
	}
}

// detachWhenWritten stops a removed consumer, and keeps its messages until the socket accepts them or is closed.
func (cs *Consumer) detachWhenWritten() {
	u := &cs.channel.client.unwritten
	if u.leaving == nil {
		u.leaving = map[core.ConsumerID]*Consumer{}
	}
	u.leaving[cs.ID] = cs
	cs.Stop(0)
}

// acceptUnwritten completes AcceptWhenWritten without waiting for the socket.
func (cs *Consumer) acceptUnwritten() {
	deliveries := cs.channel.client.unwritten.deliveries
	for i := 0; cs.unaccepted > 0; i++ {
		if deliveries[i].consumer == cs {
			deliveries[i].complete(true)
		}
	}
}
