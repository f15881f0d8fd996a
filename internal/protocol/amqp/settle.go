package amqp

import (
	"trine/internal/core"

	"trine/internal/protocol/amqp/topology"
	"trine/internal/protocol/amqp/wire"
)

// delivery is one message in the client's hands.
type delivery = Delivery[consumer]

func unknownTag(tag uint64) error {
	return wire.Errorf(wire.PreconditionFailed, "unknown delivery tag %d", tag)
}

// settlement takes basic.ack, nack or reject.
func (ch *channel) settlement(s wire.Settlement) error {
	if ch.mode == transactional {
		return ch.tx.settle(ch, s)
	}
	return ch.settleNow(s)
}

func outcomeOf(s wire.Settlement) core.Outcome {
	switch {
	case s.ID == wire.IDBasicAck:
		return core.Accept
	case s.Requeue:
		return core.Return
	}
	return core.Reject
}

func (ch *channel) settleNow(s wire.Settlement) error {
	outcome := outcomeOf(s)
	if !ch.unacked.Settle(s.Tag, s.Multiple, ch.lastTag, func(d delivery) { ch.settleOne(d, outcome) }) {
		return unknownTag(s.Tag)
	}
	ch.deliverWaiting()
	return nil
}

// settleOne settles a delivery.
func (ch *channel) settleOne(d delivery, o core.Outcome) {
	cs := d.By
	if d.Counted {
		ch.outstanding--
	}
	if cs == nil {
		return
	}
	if cs.reader != nil { // whatever the outcome: it may be given one more
		cs.held--
		ch.c.readOn(cs)
		return
	}
	ch.c.verdict(cs, d.Offset, o)
	if o == core.Accept {
		cs.counter.One(topology.Acked)
		ch.counter.One(topology.Acked)
	}
	cs.held--
	if cs.stopped && cs.held == 0 {
		ch.c.endTurn()
		ch.c.detach(cs, func() {})
	}
}

// verdict adds to what the turn settles: neighbours become one range.
func (c *conn) verdict(cs *consumer, at core.Offset, o core.Outcome) {
	if !cs.dirty {
		cs.dirty = true
		c.turn.dirty = append(c.turn.dirty, cs)
	}
	if n := len(cs.verdicts); n > 0 {
		if v := &cs.verdicts[n-1]; v.Outcome == o && v.To+1 == at {
			v.To = at
			return
		}
	}
	cs.verdicts = append(cs.verdicts, core.Verdict{From: at, To: at, Outcome: o})
}

// recover gives everything that the channel holds back to its queues.
func (ch *channel) recover(requeue, answer bool) error {
	if !requeue {
		return wire.Errorf(wire.NotImplemented, "requeue=false")
	}
	ch.unacked.Settle(0, true, ch.lastTag, func(d delivery) { ch.settleOne(d, core.Return) })
	if answer {
		ch.c.send(ch.id, &wire.BasicRecoverOk{})
	}
	ch.deliverWaiting()
	return nil
}
