package model

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/util/memory"
)

// bufferCheckInterval is the time between checks for consumers that cannot deliver their buffered messages.
const bufferCheckInterval = 500 * core.Millisecond

// buffer tracks the messages of OnMessage that await Delivered or Skipped.
//
// A client that does not acknowledge can keep them there indefinitely, although other consumers need their memory.
// While such buffers are large in total, their messages are requeued. To preserve the order, the queue then has no
// credit until all of them are back, including those that were in transit.
type buffer struct {
	messages, bytes int
	counted         int  // its share of Broker.bufferedBytes
	stalled         bool // no message has left since the last check
	phase           bufferPhase
	closedAt        uint64 // the value of Channel.bufferClosings when it was closed
	wanted          bool   // ResumeConsumers was called after the messages were requeued
}

type bufferPhase uint8

const (
	bufferOpen     bufferPhase = iota // the queue has the consumer's credit
	bufferDraining                    // messages may be in transit
	bufferClosed                      // waiting for ResumeConsumers
)

func (b *buffer) remove(size int) {
	b.messages, b.bytes, b.stalled = max(b.messages-1, 0), max(b.bytes-size, 0), false
}

// receive passes a message from the queue to the protocol.
func (cs *Consumer) receive(l *core.Lend) {
	c, b := cs.channel.client, &cs.buffer
	if b.phase == bufferDraining {
		cs.Requeue(l)
		return
	}
	if !cs.opts.Attach.Aside { // which requests each delivery
		b.messages++
		b.bytes += len(l.Record.Value)
	}
	cs.opts.OnMessage(l)
	if cs.hasLargeBuffer() && c.bufferCheckAt == 0 {
		c.bufferCheckAt = c.eventTime + bufferCheckInterval
		c.wire.TickAt(c.bufferCheckAt)
	}
}

// Requeue replaces Delivered for a message of OnMessage that returns to its queue. It does not count as a delivery.
func (cs *Consumer) Requeue(l *core.Lend) {
	cs.Skipped(l)
	cs.Settle(l.Offset, core.Unsent)
}

// hasLargeBuffer reports whether the buffered messages need a reservation and can be requeued.
func (cs *Consumer) hasLargeBuffer() bool {
	return cs.buffer.bytes > memory.Small && cs.opts.RequeueBuffered != nil && !cs.stopped && cs.channel.Active()
}

func (cs *Consumer) countBuffer(size int) {
	cs.channel.client.broker.bufferedBytes.Add(int64(size - cs.buffer.counted))
	cs.buffer.counted = size
}

// buffersExceedLimit reports whether buffers may use half of what one leader can reserve for this node's consumers.
func (b *Broker) buffersExceedLimit() bool {
	share := b.Budget().Account().Limit(memory.Responses) / max(len(b.core.Cluster().Nodes())-1, 1)
	return b.bufferedBytes.Load() >= int64(share/2)
}

// checkBuffers requeues the messages of stalled consumers if memory is low. It returns when to call it again, or 0.
func (c *Client) checkBuffers(now core.Time) core.Time {
	if c.bufferCheckAt == 0 || now < c.bufferCheckAt {
		return c.bufferCheckAt
	}
	c.bufferCheckAt = 0
	for _, cs := range c.consumers.sorted() {
		if !cs.hasLargeBuffer() {
			cs.countBuffer(0)
			continue
		}
		// A requeued buffer counts until the next check, so that the other connections also see the shortage.
		cs.countBuffer(cs.buffer.bytes)
		c.bufferCheckAt = now + bufferCheckInterval
		if cs.buffer.stalled && c.broker.buffersExceedLimit() {
			cs.closeBuffer()
		} else {
			cs.buffer.stalled = true
		}
	}
	return c.bufferCheckAt
}

// ReturnBuffered requeues the buffered messages, so that other consumers can have them. No more arrive until
// Channel.ResumeConsumers. It requires ConsumerOptions.RequeueBuffered.
func (cs *Consumer) ReturnBuffered() {
	if cs.buffer.phase == bufferOpen {
		cs.closeBuffer()
	}
}

// closeBuffer withdraws the consumer's credit and requeues its buffered messages. bufferDrained follows.
func (cs *Consumer) closeBuffer() {
	cs.buffer.phase, cs.buffer.wanted, cs.channel.hasClosedBuffers = bufferDraining, false, true
	cs.channel.bufferClosings++
	cs.buffer.closedAt = cs.channel.bufferClosings
	cs.credit(core.Credit{Messages: -cs.window, Drain: true})
	cs.opts.RequeueBuffered()
}

// bufferDrained submits the requeued messages, so that the queue has them back before any new credit.
func (cs *Consumer) bufferDrained() {
	cs.channel.client.Flush()
	cs.buffer.phase = bufferClosed
	cs.reopenBuffer()
}

// reopenBuffer restores the credit once both the queue and the protocol are ready.
func (cs *Consumer) reopenBuffer() {
	if b := &cs.buffer; b.phase == bufferClosed && b.wanted && !cs.stopped && !cs.detached {
		b.phase = bufferOpen
		cs.credit(core.Credit{Messages: cs.window})
	}
}

// ResumeConsumers restarts the deliveries after ConsumerOptions.RequeueBuffered. Call it whenever the client may have
// become able to receive buffered messages.
func (ch *Channel) ResumeConsumers() {
	if !ch.hasClosedBuffers {
		return
	}
	ch.hasClosedBuffers = false
	// The consumer that has waited longest asks first. With a fixed order, the first ones would take all the room.
	closed := slices.DeleteFunc(slices.Clone(ch.consumers), func(cs *Consumer) bool { return cs.buffer.phase == bufferOpen })
	slices.SortFunc(closed, func(a, b *Consumer) int { return cmp.Compare(a.buffer.closedAt, b.buffer.closedAt) })
	for _, cs := range closed {
		cs.buffer.wanted = true
		cs.reopenBuffer()
	}
}
