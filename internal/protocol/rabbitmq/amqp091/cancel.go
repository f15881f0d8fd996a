package amqp091

import (
	"trine/internal/protocol/rabbitmq/wire"
)

// cancel ends a consumer. What it holds stays with the client.
func (ch *channel) cancel(m *wire.BasicCancel) error {
	cs := ch.consumers[m.Tag]
	ok := func() { ch.answer(nil, m.NoWait, &wire.BasicCancelOk{Tag: m.Tag}) }
	okLater := func() func() {
		resume := ch.Suspend()
		return func() { resume(ok) }
	}
	switch {
	case ch.reply != nil && ch.reply.tag == m.Tag:
		cs, ch.reply = ch.reply, nil
		done := okLater()
		ch.deliverRest(cs, func() { ch.DeleteTemporaryQueue(cs.Queue, done) })
	case cs == nil:
		ok()
	case cs.readsStream():
		ch.unacked.Orphan(cs)
		ch.tx.orphan(cs)
		ch.drop(cs)
		cs.Detach(ok)
	case !cs.holds():
		ch.deliverRest(cs, okLater())
	default:
		cs.releaseWaiting()
		if ch.drop(cs); cs.held == 0 {
			cs.Detach(okLater())
			return nil
		}
		cs.stop()
		ok()
	}
	return nil
}

// stop ends deliveries to a consumer that has unacknowledged messages. It is detached with its last settlement.
func (cs *consumer) stop() {
	cs.stopped = true
	cs.Stop(cs.window)
}

// releaseWaiting requeues the messages that were not delivered.
func (cs *consumer) releaseWaiting() {
	for i := range cs.waiting {
		cs.Requeue(&cs.waiting[i])
		cs.held--
	}
	cs.waiting = nil
}

// deliverRest detaches a consumer that acknowledges nothing. The messages that have reached this node precede cancel-ok.
func (ch *channel) deliverRest(cs *consumer, done func()) {
	cs.DetachAfterDelivery(func() {
		for i := 0; i < len(cs.waiting) && ch.Active(); i++ {
			ch.deliver(cs, &cs.waiting[i])
		}
		cs.waiting = nil
		ch.drop(cs)
	}, done)
}
