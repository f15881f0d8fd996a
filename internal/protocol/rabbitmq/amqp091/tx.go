package amqp091

import (
	"bytes"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/wire"
)

const (
	// txMessageOverhead is the memory that a txMessage uses in addition to its data.
	txMessageOverhead = 256
	// commitStepBytes is the most that a commit submits before it waits for the results. Much more at once would occupy an
	// event loop for so long that the node could miss its heartbeats.
	commitStepBytes = 64 << 20
)

// tx is what a transaction has gathered: nothing of it happens before its commit.
type tx struct {
	messages  []*txMessage
	settles   []outcome
	bytes     int      // of messages, as reserved
	committer *channel // set while messages has the rest of a commit
	lost      bool     // a queue refused a message of the commit under way
}

// txMessage is a message that has passed all checks, and waits for the commit.
type txMessage struct {
	exchange, key []byte
	props         wire.Properties
	body          []byte
	mandatory     bool
	route         model.SavedRoute
	bytes         int // its part of tx.bytes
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

// addToTransaction routes a message now, as RabbitMQ does, and keeps it until the commit. A commit therefore cannot fail
// halfway because an exchange was deleted.
func (ch *channel) addToTransaction(t *content, now core.Now) error {
	kept := &txMessage{exchange: bytes.Clone(t.exchange), key: bytes.Clone(t.key), props: t.props, body: t.body,
		mandatory: t.mandatory}
	t.body, t.props = nil, nil
	ch.tx.messages = append(ch.tx.messages, kept)
	m := &ch.message
	m.Exchange, m.Key, m.Properties, m.Fields = t.exchange, t.key, kept.props, &t.fields
	m.Mode, m.Now, m.OnlyKey, m.SaveRoute = ch.mode, now, ch.c.moving, &kept.route
	ch.publisher.Route(m)
	m.SaveRoute = nil
	ch.shareSync()
	if ch.Busy() { // the size of the route is not known yet
		ch.then = func() error { return ch.chargeMessage(kept) }
		return nil
	}
	return ch.chargeMessage(kept)
}

// chargeMessage counts a routed message toward the memory limit of open transactions. Its body was counted when
// the content header announced it.
func (ch *channel) chargeMessage(m *txMessage) error {
	if ch.closing {
		return nil
	}
	m.bytes = len(m.exchange) + len(m.key) + len(m.props) + len(m.body) + m.route.Size() + txMessageOverhead
	return ch.tx.reserve(ch.c, m.bytes-len(m.body))
}

func (t *tx) reserve(c *conn, size int) error {
	err := c.Flow.ReserveTransaction(size)
	if err == nil {
		t.bytes += size
	}
	return err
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

// clear ends the transaction. If its channel closes during the commit, it first submits the remaining messages.
func (t *tx) clear(c *conn) {
	if t.committer != nil {
		t.committer.finishCommit()
	}
	c.Flow.ReleaseTransaction(t.bytes)
	*t = tx{}
}

func (ch *channel) txCommit() error {
	if ch.mode != model.Transactional {
		return wire.Errorf(wire.PreconditionFailed, "channel is not transactional")
	}
	if len(ch.tx.messages) == 0 {
		ch.commitSettlements()
		return nil
	}
	ch.tx.committer = ch
	return ch.commitMessages()
}

// commitMessages publishes the messages of a transaction in steps, and continues with its settlements once all have a
// result.
func (ch *channel) commitMessages() error {
	step := min(commitStepBytes, int(ch.c.f.Budget().Account().Budget()/4)) // each submitted message is copied
	for ch.submitMessages(step); len(ch.tx.messages) > 0; ch.submitMessages(step) {
		if ch.CommitBarrier(func() {}); ch.Busy() {
			ch.then = ch.commitMessages
			return nil
		}
	}
	if !ch.closing {
		ch.tx.messages, ch.tx.committer = nil, nil
		ch.CommitBarrier(ch.commitSettlements)
	}
	return nil
}

// finishCommit submits the remaining messages of an interrupted commit, so that it does not store only a part.
func (ch *channel) finishCommit() {
	if ch.tx.committer != nil {
		ch.submitMessages(ch.tx.bytes)
	}
}

// submitMessages publishes messages of the transaction until they amount to the given size. An error closes the
// channel, which clears the transaction.
func (ch *channel) submitMessages(size int) {
	for t := &ch.tx; len(t.messages) > 0 && size > 0; {
		m := t.messages[0]
		t.messages[0], t.messages = nil, t.messages[1:]
		t.bytes -= m.bytes
		ch.c.Flow.ReleaseTransaction(m.bytes)
		size -= m.bytes
		ch.commitMessage(m)
	}
}

// commitMessage publishes one message. Its time to live and its delay begin here.
func (ch *channel) commitMessage(m *txMessage) {
	t := &ch.content // unused, because no other frame of the channel is handled during a commit
	t.exchange, t.key = append(t.exchange[:0], m.exchange...), append(t.key[:0], m.key...)
	t.props, t.body, t.mandatory = m.props, m.body, m.mandatory && !ch.closing // no return may follow a close
	_, _ = t.fields.Read(t.props)                                              // they were valid when the message arrived
	ch.publisher.PublishSaved(ch.buildMessage(t, ch.c.w.Now()), &m.route)
	ch.message.Record.Value = nil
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
	ch.CommitBarrier(func() { ch.c.send(ch.id, &wire.TxCommitOk{}) })
}

func (ch *channel) txRollback() error {
	if ch.mode != model.Transactional {
		return wire.Errorf(wire.PreconditionFailed, "channel is not transactional")
	}
	ch.unacked.Restore(ch.tx.deliveries())
	ch.tx.clear(ch.c)
	ch.c.lookAtAcks()
	ch.c.send(ch.id, &wire.TxRollbackOk{})
	return nil
}

// deliveries returns the deliveries that the transaction would settle.
func (t *tx) deliveries() []delivery {
	all := make([]delivery, len(t.settles))
	for i, s := range t.settles {
		all[i] = s.delivery
	}
	return all
}
