package transfer

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/uptime"
)

// AckMode says when a message is acknowledged at the source.
type AckMode string

// The acknowledgment modes.
const (
	OnConfirm AckMode = "on-confirm" // after the destination has confirmed it
	OnPublish AckMode = "on-publish" // after it was sent to the destination
	NoAck     AckMode = "no-ack"     // when the source delivers it
)

const (
	batchBytesMax = 128 << 10 // sent before confirms are read again

	// settleTimeout is how long a transfer that is being stopped waits for confirms, to avoid duplicates.
	settleTimeout = 1500 * time.Millisecond

	// The pause before rejected messages are published again doubles from the first value to the second.
	retryPauseMin = 50 * time.Millisecond
	retryPauseMax = 2 * time.Second

	// capacityPause is the time between two checks of a full destination.
	capacityPause = 100 * time.Millisecond
)

// Mover forwards the messages that are delivered on one channel to another channel, in order.
type Mover struct {
	Source, Dest *client.Channel // on different connections
	AckMode      AckMode
	Prefetch     int   // 0 is unlimited
	Limit        int64 // the number of messages after which Move returns; 0 is unlimited

	// Mandatory, if set, returns the flag of that name for a message. With it, an unroutable message is an error.
	Mandatory func(*client.Message) bool
	// UnroutableHint, if set, tells the user how to resolve that error.
	UnroutableHint string

	// RetryRefused applies to OnConfirm. If the destination closes its channel, Move keeps the unconfirmed messages,
	// and retries them on a new channel. Reconnecting to the source would use up a quorum queue's delivery limit.
	RetryRefused bool

	// Redial, if set, extends RetryRefused to the loss of the destination's connection and to unroutable messages. It
	// returns a channel on a new connection. Move ends if it fails.
	Redial func(context.Context) (*client.Channel, error)

	// Transform, if set, may change a message. If it returns false, the message is acknowledged and dropped.
	Transform func(*client.Message) bool

	// Setup, if set, is sent on each destination channel before its first message. It must have no reply.
	Setup wire.Method

	// Capacity, if set, returns how many messages and body bytes the destination can take. Move keeps the others. It
	// requires OnConfirm, and is called only while no message is unconfirmed.
	Capacity func(context.Context) (messages, bytes int64)

	// Progress, if set, leaves the acknowledgments to the caller, who can thus slow the source down without keeping
	// messages in memory. It is signaled when Acknowledge has something to do, and needs a capacity of 1.
	Progress chan struct{}

	finishedTag atomic.Uint64 // for Acknowledge
	prefetch    atomic.Int64  // of the latest consumer
}

// Acknowledge acknowledges the messages that have been forwarded. See Progress.
func (m *Mover) Acknowledge() {
	if tag := m.finishedTag.Swap(0); tag != 0 {
		m.Source.Send(&wire.BasicAck{DeliveryTag: tag, Multiple: true})
	}
}

// Move runs m until ctx ends or a channel fails. It returns nil only after it has forwarded m.Limit messages.
func (r *Run) Move(ctx context.Context, m *Mover) error {
	if m.AckMode == OnConfirm {
		if _, err := m.Dest.Call(ctx, &wire.ConfirmSelect{}); err != nil {
			return fmt.Errorf("destination: %w", err)
		}
	}
	if m.Setup != nil {
		m.Dest.Send(m.Setup)
	}
	w := r.w
	w.mu.Lock()
	w.dest = m.Dest.Conn
	w.mu.Unlock()
	defer w.pending.Store(0)
	defer w.rejected.Store(false)
	f := &forwarder{Mover: m, w: w, dest: m.Dest, window: math.MaxInt32}
	err := f.run(ctx)
	w.reducePrefetch(m)
	if f.settle(ctx.Err() != nil); f.dest != m.Dest {
		f.dest.Close() // the connection may outlive this call
	}
	return err
}

// flight is a message between its delivery and its acknowledgment.
type flight struct {
	*client.Message
	sequence uint64 // of its latest publication
	reserved bool   // it has been counted against the rate limit
	dropped  bool
	finished bool
}

// forwarder is the state of one call of Move.
type forwarder struct {
	*Mover
	w    *worker
	dest *client.Channel // Mover.Dest, or its replacement

	unacked     []*flight // in order of delivery
	unsent      []*flight
	unconfirmed []*flight // in order of publication
	rejected    []*flight
	sequence    uint64
	accepted    int64   // messages taken from the source
	oversized   *flight // the first message that was too large to receive; neither it nor later ones are sent
	halted      bool    // oversized has been reported

	// window limits the unconfirmed messages. It starts again at 1 after a rejection, because each attempt duplicates a
	// message in the queues that do not reject it.
	window     int
	retryPause time.Duration
	pause      <-chan time.Time // nothing is sent while it is not nil

	roomMessages, roomBytes int64 // what is left of the last result of Capacity

	// After a refusal, the messages up to this delivery tag are sent one at a time, so that those in front of the
	// refused one are not duplicated by every retry.
	suspectTag uint64
	resume     func(*client.Conn) // if set, reports that the transfer works again
}

// always is a channel from which a receive never blocks.
var always = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

func (f *forwarder) run(ctx context.Context) error {
	for f.Limit == 0 || f.accepted < f.Limit || len(f.unacked) > 0 {
		var sendable <-chan struct{}
		if ctx.Err() == nil && f.maySend() {
			sendable = always
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-f.Source.Done():
			return fmt.Errorf("source: %w", f.Source.Err())
		case <-f.dest.Done():
			if err := f.reopen(ctx); err != nil {
				return err
			}
		case <-f.Source.Ready():
			f.receive()
		case <-f.dest.Ready():
			f.confirm()
		case <-f.pause:
			f.pause = nil
		case <-sendable:
			f.send(ctx)
		}
		if f.acknowledge(); f.oversized != nil && f.unacked[0] == f.oversized && !f.halted {
			f.halted = true
			f.w.suspend(fmt.Errorf("source: %w", f.oversized.Err))
		}
	}
	return nil
}

func (f *forwarder) maySend() bool {
	awaitsSuspect := len(f.unconfirmed) > 0 && f.unconfirmed[0].Tag <= f.suspectTag
	return len(f.unsent) > 0 && len(f.rejected) == 0 && f.pause == nil && !awaitsSuspect && len(f.unconfirmed) < f.window &&
		(f.fits(f.unsent[0]) || len(f.unconfirmed) == 0)
}

func (f *forwarder) fits(m *flight) bool {
	return f.Capacity == nil || f.roomMessages > 0 && f.roomBytes >= int64(len(m.Body))
}

func (f *forwarder) receive() {
	for _, m := range f.Source.Messages() {
		if f.Limit > 0 && f.accepted == f.Limit {
			f.Source.Release(m) // the source requeues it when the channel closes
			continue
		}
		f.accepted++
		next := &flight{Message: m}
		f.unacked = append(f.unacked, next)
		switch {
		case f.oversized != nil:
		case m.Err != nil:
			f.oversized = next
		case f.Transform == nil || f.Transform(m):
			f.unsent = append(f.unsent, next)
		default:
			next.dropped, next.finished = true, true
		}
	}
}

// resendRejected puts the rejected messages in front of the unsent ones, in their original order.
func (f *forwarder) resendRejected() {
	slices.SortFunc(f.rejected, func(a, b *flight) int { return cmp.Compare(a.Tag, b.Tag) })
	for _, m := range f.rejected {
		m.Redelivered = true // the destination may have stored it nevertheless
	}
	f.unsent, f.rejected = append(f.rejected, f.unsent...), nil
}

// send publishes a batch of messages, and waits until it has been written. The caller notices a failure by itself.
func (f *forwarder) send(ctx context.Context) {
	if f.Capacity != nil && len(f.unconfirmed) == 0 {
		f.roomMessages, f.roomBytes = f.Capacity(ctx)
		if !f.fits(f.unsent[0]) {
			f.w.rejected.Store(true)
			f.pause = time.After(capacityPause)
			return
		}
	}
	n := 0
	for bytes := 0; n < min(len(f.unsent), f.window-len(f.unconfirmed)) && bytes < batchBytesMax && f.fits(f.unsent[n]); n++ {
		next := f.unsent[n]
		size := len(next.Properties) + len(next.Body)
		if !next.reserved {
			next.reserved = true
			if wait := f.w.s.o.Policy.Reserve(size); wait > 0 {
				f.pause = time.After(wait)
				f.w.throttledAt.Store(uptime.Now().Add(wait).UnixMilli())
				break
			}
		}
		f.dest.Publish(next.Message, f.Mandatory != nil && f.Mandatory(next.Message))
		f.roomMessages, f.roomBytes = f.roomMessages-1, f.roomBytes-int64(len(next.Body))
		f.sequence++
		next.sequence, next.reserved = f.sequence, false
		if bytes += size + wire.FrameOverhead; next.Tag <= f.suspectTag {
			bytes = batchBytesMax
		}
	}
	batch := f.unsent[:n]
	f.unsent = f.unsent[n:]
	defer clear(batch)
	if f.AckMode == OnConfirm {
		f.unconfirmed = append(f.unconfirmed, batch...)
	}
	// Publish discards messages once the channel has ended.
	if f.dest.Conn.Flush(ctx) == nil && f.dest.Err() == nil && f.AckMode != OnConfirm {
		for _, sent := range batch {
			sent.finished = true
		}
	}
}

// confirm applies the destination's confirms. A rejected message is published again instead of being requeued,
// because requeuing counts toward the delivery limit of a quorum queue, which would eventually discard it.
func (f *forwarder) confirm() {
	for _, c := range f.dest.Confirms() {
		end, found := slices.BinarySearchFunc(f.unconfirmed, c.Tag,
			func(m *flight, tag uint64) int { return cmp.Compare(m.sequence, tag) })
		start := end
		if found {
			end++
		}
		if c.Multiple {
			start = 0
		}
		for _, m := range f.unconfirmed[start:end] {
			if m.finished = !c.Nack; c.Nack {
				f.rejected = append(f.rejected, m)
			}
		}
		if start == 0 {
			clear(f.unconfirmed[:end])
			f.unconfirmed = f.unconfirmed[end:]
		} else {
			f.unconfirmed = slices.Delete(f.unconfirmed, start, end)
		}
		if c.Nack {
			f.window = 1
		} else if f.retryPause = 0; len(f.rejected) == 0 {
			f.window = min(f.window+end-start, math.MaxInt32)
		}
		if f.resume != nil {
			f.resume(f.dest.Conn)
			f.resume = nil
		}
		f.w.rejected.Store(c.Nack)
	}
	if len(f.rejected) > 0 && len(f.unconfirmed) == 0 {
		f.resendRejected()
		f.retryPause = min(max(2*f.retryPause, retryPauseMin), retryPauseMax)
		f.pause = time.After(f.retryPause)
	}
}

// acknowledge acknowledges the oldest messages, up to the first that is not finished.
func (f *forwarder) acknowledge() {
	n, forwarded := 0, int64(0)
	for ; n < len(f.unacked) && f.unacked[n].finished; n++ {
		if f.Source.Release(f.unacked[n].Message); !f.unacked[n].dropped {
			forwarded++
		}
	}
	if n > 0 && f.AckMode != NoAck {
		if f.finishedTag.Store(f.unacked[n-1].Tag); f.Progress == nil {
			f.Acknowledge()
		}
		select {
		case f.Progress <- struct{}{}:
		default:
		}
	}
	clear(f.unacked[:n])
	if f.unacked = f.unacked[n:]; f.w.refusing.Load() > 0 {
		forwarded += f.acknowledgeOutOfOrder()
	}
	f.w.forwarded.Add(forwarded)
	if total := f.w.s.forwarded[f.w.spec.Kind]; total != nil { // migrations are not a registered kind
		total.Add(forwarded)
	}
	f.w.pending.Store(int64(len(f.unacked)) + f.Source.Spooled())
}

// acknowledgeOutOfOrder acknowledges the finished messages behind one that waits for a local queue, so that messages
// for other queues keep flowing. It returns how many of them were forwarded.
func (f *forwarder) acknowledgeOutOfOrder() (forwarded int64) {
	f.unacked = slices.DeleteFunc(f.unacked, func(m *flight) bool {
		if m.finished {
			f.Source.Send(&wire.BasicAck{DeliveryTag: m.Tag})
			if f.Source.Release(m.Message); !m.dropped {
				forwarded++
			}
		}
		return m.finished
	})
	return forwarded
}

// settle acknowledges what the destination has confirmed. With wait, it allows outstanding confirms to arrive first.
func (f *forwarder) settle(wait bool) {
	timeout := time.After(settleTimeout)
	for f.confirm(); wait && len(f.unconfirmed) > 0; f.confirm() {
		select {
		case <-f.dest.Ready():
		case <-f.dest.Done():
			wait = false
		case <-timeout:
			wait = false
		}
	}
	f.acknowledge()
}
