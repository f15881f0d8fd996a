package amqp

import (
	"trine/internal/core"
	"trine/internal/protocol/amqp/declare"
	"trine/internal/protocol/amqp/wire"
)

// tx is what a transaction has gathered: nothing of it happens before its commit.
type tx struct {
	messages []*publication
	settles  []outcome
	bytes    int
	lost     bool // a queue refused a message of the commit under way
}

// outcome is what becomes of a delivery with the commit.
type outcome struct {
	delivery
	what core.Outcome
}

func (ch *channel) txSelect() error {
	if ch.mode == confirming {
		return wire.Errorf(wire.PreconditionFailed, "cannot switch from confirm to tx mode")
	}
	ch.mode = transactional
	ch.c.send(ch.id, &wire.TxSelectOk{})
	return nil
}

// keep puts a message off until the commit.
func (t *tx) keep(c *conn, p *publication) {
	q := *p
	q.exchange = append([]byte(nil), p.exchange...)
	q.key = append([]byte(nil), p.key...)
	fields := *p.fields
	q.fields = &fields
	t.messages = append(t.messages, &q)
	t.bytes += len(p.body)
	c.partial += len(p.body)
}

// settle puts a settlement off. What it names is settled for the client from now on: it can't
// be settled again, and basic.recover leaves it.
func (t *tx) settle(ch *channel, s wire.Settlement) error {
	what := outcomeOf(s)
	if !ch.unacked.Settle(s.Tag, s.Multiple, ch.lastTag, func(d delivery) {
		t.settles = append(t.settles, outcome{d, what})
	}) {
		return unknownTag(s.Tag)
	}
	return nil
}

// orphan lets go of what came from a consumer whose queue is gone, as receipt.Deliveries does.
func (t *tx) orphan(cs *consumer) int {
	n := 0
	for i := range t.settles {
		if d := &t.settles[i].delivery; d.By == cs {
			if d.By = nil; d.Counted {
				d.Counted = false
				n++
			}
		}
	}
	return n
}

// clear forgets it.
func (t *tx) clear(c *conn) {
	c.partial -= t.bytes
	*t = tx{}
}

func (ch *channel) txCommit() error {
	if ch.mode != transactional {
		return wire.Errorf(wire.PreconditionFailed, "channel is not transactional")
	}
	messages, settles := ch.tx.messages, ch.tx.settles
	ch.tx.clear(ch.c)
	return ch.commitFrom(messages, settles)
}

// commitFrom carries out messages, then settlements, then answers. A message whose
// route is not sure interrupts it. A message's time to live and its delay begin here.
func (ch *channel) commitFrom(messages []*publication, settles []outcome) error {
	c := ch.c
	for i, p := range messages {
		x := c.f.view.Exchange(c.vhost, string(p.exchange))
		if x == nil {
			return declare.NoExchange(string(p.exchange), c.vhost)
		}
		p.now = c.w.Now()
		if err := ch.route(p, x, false); err != nil {
			return err
		}
		if ch.waits > 0 {
			rest := messages[i+1:]
			ch.then = func() error { return ch.commitFrom(rest, settles) }
			return nil
		}
	}
	for _, s := range settles {
		ch.settleOne(s.delivery, s.what)
	}
	ch.deliverWaiting()
	return ch.afterSettled(wire.IDTxCommit, func() error {
		if ch.tx.lost {
			ch.tx.lost = false
			return wire.Errorf(wire.PreconditionFailed, "partial tx completion")
		}
		c.send(ch.id, &wire.TxCommitOk{})
		return nil
	})
}

func (ch *channel) txRollback() error {
	if ch.mode != transactional {
		return wire.Errorf(wire.PreconditionFailed, "channel is not transactional")
	}
	back := make([]delivery, len(ch.tx.settles))
	for i, s := range ch.tx.settles {
		back[i] = s.delivery
	}
	ch.unacked.Restore(back)
	ch.tx.clear(ch.c)
	ch.c.lookAtAcks()
	ch.c.send(ch.id, &wire.TxRollbackOk{})
	return nil
}
