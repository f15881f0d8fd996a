package amqp10

import (
	"trine/internal/core/record"
	"trine/internal/protocol/rabbitmq/amqp10/management"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
)

// delivery is a message that a client has sent.
type delivery struct {
	id      uint32
	settled bool
	owned   bool // the payload is not overwritten
}

// target receives the messages of an incoming link.
type target interface {
	receive(d delivery, payload []byte)
	// pending returns the number of messages that are not finished. The link gets no credit while there are many.
	pending() int
	close()
}

// incomingLink is a link on which the client sends. It assembles messages, and grants credit.
type incomingLink struct {
	endpoint
	target     target
	settleMode wire.SenderSettleMode
	creditMax  uint32

	current    delivery
	tag        []byte // of current
	incomplete bool   // more transfers of current follow
	partial    []byte // its payload so far
}

func (l *incomingLink) attach() {
	a := l.request
	l.settleMode, l.deliveryCount = a.SenderSettleMode, a.InitialDeliveryCount.Value
	switch {
	case a.Target == nil:
		l.fail(wire.Errorf(wire.InvalidField, "Attach refused: a sender must have a target"))
	case string(a.Target.Address) == management.Address:
		l.attachManagement()
	default:
		l.attachPublisher()
	}
}

// accept completes the attachment, and grants the first credit.
func (l *incomingLink) accept(reply *wire.Attach, t target, credit uint32) {
	l.target, l.creditMax, l.address, l.request = t, credit, reply.Target.Address, nil
	reply.ReceiverSettleMode, reply.MaxMessageSize = wire.First, uint64(l.session.conn.Limits.MessageMax)
	l.session.send(reply)
	l.grantCredit()
}

// grantCredit renews the credit when half is used, unless the target is behind. A slow queue therefore stops only
// the links that publish to it.
func (l *incomingLink) grantCredit() {
	if l.credit <= l.creditMax/2 && !l.stopped && l.target.pending() < int(l.creditMax) {
		l.credit = l.creditMax
		l.session.sendFlow(wire.Flow{Handle: wire.Some(l.handle), DeliveryCount: wire.Some(l.deliveryCount),
			LinkCredit: wire.Some(l.credit)})
	}
}

func (l *incomingLink) onFlow(wire.Flow) {}

func (l *incomingLink) onTransfer(t *wire.Transfer, payload []byte) {
	if err := l.track(t); err != nil {
		l.fail(err)
		return
	}
	c := l.session.conn
	size := len(l.partial) + len(payload)
	switch {
	case t.Aborted:
		l.finishDelivery()
		l.grantCredit()
		return
	case size > c.Limits.MessageMax:
		l.session.fail(messageTooLarge(size, uint64(c.Limits.MessageMax)))
		return
	case t.More || len(l.partial) > 0:
		if c.partialBytes+len(payload) > partialBytesMax {
			c.fail(wire.Errorf(wire.ResourceLimitExceeded,
				"partially received messages exceed the connection's limit of %d bytes", partialBytesMax))
			return
		}
		l.appendPartial(payload, t.More)
		if l.incomplete = t.More; t.More {
			return
		}
		payload, l.current.owned = l.partial, true
	}
	l.finishDelivery()
	if settled := l.current.settled; l.settleMode != wire.Mixed && settled != (l.settleMode == wire.Settled) {
		l.fail(wire.Errorf(wire.InvalidField, "sender settle mode is '%s' but transfer settled flag is interpreted as "+
			"being '%t'", l.settleMode, settled))
		return
	}
	l.target.receive(l.current, payload)
	l.grantCredit()
}

func messageTooLarge(size int, limit uint64) *wire.Error {
	return wire.Errorf(wire.MessageSizeExceeded, "message size (%d bytes) > maximum message size (%d bytes)", size, limit)
}

// track starts or continues the current delivery.
func (l *incomingLink) track(t *wire.Transfer) *wire.Error {
	switch {
	case t.ReceiverSettleMode == wire.Second && !t.Settled && !(l.incomplete && l.current.settled):
		return notImplemented("rcv-settle-mode second not supported")
	case l.incomplete && t.DeliveryID.Set && t.DeliveryID.Value != l.current.id:
		return wire.Errorf(wire.InvalidField, "delivery-id of continuation transfer (%d) differs from delivery-id on "+
			"first transfer (%d)", t.DeliveryID.Value, l.current.id)
	case l.incomplete:
		l.current.settled = l.current.settled || t.Settled
	case !t.DeliveryID.Set:
		return wire.Errorf(wire.InvalidField, "the first transfer of a delivery must have a delivery-id")
	case l.credit == 0:
		return wire.Errorf(wire.TransferLimitExceeded, "the link has no credit")
	default:
		l.current, l.tag = delivery{id: t.DeliveryID.Value, settled: t.Settled}, append(l.tag[:0], t.Tag...)
	}
	return nil
}

// appendPartial keeps a part of the payload. The buffer doubles, so that a large message is copied only a few times.
func (l *incomingLink) appendPartial(payload []byte, more bool) {
	c := l.session.conn
	if size := len(l.partial) + len(payload); size > cap(l.partial) {
		if more {
			size = min(2*size, c.Limits.MessageMax)
		}
		l.partial = record.AppendBytes(record.UnclearedBuffer(size), l.partial)
	}
	l.partial = append(l.partial, payload...)
	c.partialBytes += len(payload)
}

func (l *incomingLink) finishDelivery() {
	l.dropPartial()
	l.deliveryCount++
	l.credit--
}

func (l *incomingLink) dropPartial() {
	l.session.conn.partialBytes -= len(l.partial)
	l.partial, l.incomplete = nil, false
}

// settle reports the outcome of the deliveries from first through last.
func (l *incomingLink) settle(first, last uint32, outcome wire.State) {
	d := wire.Disposition{Role: wire.Receiver, First: first, Last: last, Settled: true, State: outcome}
	l.session.sendDisposition(&d)
}

func (l *incomingLink) stop() {
	l.endpoint.stop()
	l.dropPartial()
	if l.target != nil {
		l.target.close()
	}
}

func (l *incomingLink) detach(done func()) { done() }
