package amqp091

import (
	"bytes"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/wire"
)

// tx is what a transaction has gathered: nothing of it happens before its commit.
type tx struct {
	messages []*content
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
	if ch.mode == model.Confirmed {
		return wire.Errorf(wire.PreconditionFailed, "cannot switch from confirm to tx mode")
	}
	ch.mode = model.Transactional
	ch.c.send(ch.id, &wire.TxSelectOk{})
	return nil
}

// keep puts a message off until the commit.
func (t *tx) keep(c *conn, arrived *content) {
	kept := *arrived
	kept.exchange, kept.key = bytes.Clone(kept.exchange), bytes.Clone(kept.key)
	arrived.body, arrived.props = nil, nil
	t.messages = append(t.messages, &kept)
	t.bytes += len(kept.body)
	c.partial += len(kept.body)
}

// settle puts a settlement off. What it names is settled for the client from now on: it can't
// be settled again, and basic.recover leaves it.
func (t *tx) settle(ch *channel, s wire.Settlement) error {
	if !ch.unacked.Settle(s.Tag, s.Multiple, ch.lastTag, func(d delivery) {
		t.settles = append(t.settles, outcome{d, ch.outcome(s, d)})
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
	if ch.mode != model.Transactional {
		return wire.Errorf(wire.PreconditionFailed, "channel is not transactional")
	}
	messages, settles := ch.tx.messages, ch.tx.settles
	ch.tx.clear(ch.c)
	if ch.tx.settles = settles; len(messages) == 0 {
		ch.commitSettlements()
		return nil
	}
	return ch.commitMessages(messages)
}

// commitMessages publishes the messages of a transaction, and continues with its settlements once all have a result.
// It pauses while a route needs newer metadata. A message's time to live and its delay begin here.
func (ch *channel) commitMessages(messages []*content) error {
	for i, m := range messages {
		if ch.route(m, ch.c.w.Now()); ch.closing {
			return nil
		}
		if ch.Busy() {
			rest := messages[i+1:]
			ch.then = func() error {
				ch.message.Synced = true // the whole transaction had arrived before the pause
				defer func() { ch.message.Synced = false }()
				return ch.commitMessages(rest)
			}
			return nil
		}
	}
	ch.Barrier(ch.commitSettlements)
	return nil
}

// commitSettlements completes a commit. If one of its messages was not stored, it requeues the deliveries instead of
// settling them. That does not count toward their delivery limit, or repeated commits would drop them.
func (ch *channel) commitSettlements() {
	settles, failed := ch.tx.settles, ch.tx.lost
	ch.tx.settles = nil
	for _, s := range settles {
		if failed {
			s.what = core.Requeue
		}
		ch.settleOne(s.delivery, s.what)
	}
	if failed {
		ch.abort(wire.Errorf(wire.PreconditionFailed, "partial tx completion"))
		return
	}
	ch.deliverWaiting()
	if len(settles) == 0 { // another barrier would wait for what other channels have sent meanwhile
		ch.c.send(ch.id, &wire.TxCommitOk{})
		return
	}
	ch.Barrier(func() { ch.c.send(ch.id, &wire.TxCommitOk{}) })
}

func (ch *channel) txRollback() error {
	if ch.mode != model.Transactional {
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
