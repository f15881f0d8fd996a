package amqp

import (
	"trine/internal/core"
	"trine/internal/protocol/amqp/wire"
)

// cancel ends a consumer. What it holds stays with the client.
func (ch *channel) cancel(m *wire.BasicCancel) error {
	cs := ch.consumers[m.Tag]
	ok := func() {
		if !m.NoWait {
			ch.c.send(ch.id, &wire.BasicCancelOk{Tag: m.Tag})
		}
	}
	if ch.reply != nil && ch.reply.tag == m.Tag {
		ch.awaitLocked(m.ID(), func(done func()) { ch.c.dropReply(ch, done) }, ok)
		return nil
	}
	if cs == nil {
		ok()
		return nil
	}
	ch.c.endTurn()
	if !cs.holds() && cs.reader == nil {
		ch.awaitLocked(m.ID(), func(done func()) { ch.deliverRest(cs, done) }, ok)
		return nil
	}
	ch.giveUpWaiting(cs)
	if cs.reader != nil {
		ch.unacked.Orphan(cs)
		ch.tx.orphan(cs)
		ch.drop(cs)
		ok()
		return nil
	}
	if cs.held == 0 {
		ch.drop(cs)
		ch.awaitLocked(m.ID(), func(done func()) { ch.c.detach(cs, done) }, ok)
		return nil
	}
	ch.stop(cs)
	ch.c.f.core.Queue().Credit(core.Credit{Stream: cs.queue.Stream.ID, Consumer: cs.id,
		Messages: -cs.window, Stop: true})
	ok()
	return nil
}

// stop takes a consumer out of the channel's, while it still holds messages.
func (ch *channel) stop(cs *consumer) {
	ch.drop(cs)
	cs.stopped, cs.detached = true, false
	ch.c.consumers[cs.id] = cs
}

// giveUpWaiting gives back what was lent and not delivered.
func (ch *channel) giveUpWaiting(cs *consumer) {
	for i := range cs.waiting {
		ch.c.verdict(cs, cs.waiting[i].Offset, core.Release)
		cs.held--
	}
	cs.waiting = nil
}

// deliverRest detaches a consumer that acknowledges nothing. What its queue has lent it by then is
// nobody else's, and is delivered before cancel-ok.
func (ch *channel) deliverRest(cs *consumer, done func()) {
	c := ch.c
	c.f.core.Queue().Detach(cs.queue.Stream.ID, cs.id, func(error) {
		c.w.Lock()
		defer c.w.Unlock()
		for i := range cs.waiting {
			if !ch.dead && !ch.closing && c.running() {
				ch.deliver(cs, &cs.waiting[i])
			}
		}
		cs.waiting = nil
		ch.drop(cs)
		done()
	})
}
