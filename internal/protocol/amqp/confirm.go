package amqp

import (
	"trine/internal/protocol/amqp/topology"
	"trine/internal/protocol/amqp/wire"
)

// confirmSelect takes confirm.select.
func (ch *channel) confirmSelect(m *wire.ConfirmSelect) error {
	if ch.mode == transactional {
		return wire.Errorf(wire.PreconditionFailed, "cannot switch from tx to confirm mode")
	}
	ch.mode = confirming
	if !m.NoWait {
		ch.c.send(ch.id, &wire.ConfirmSelectOk{})
	}
	return nil
}

// confirmed counts a group's outcome against its messages and answers those that
// are done.
func (c *conn) confirmed(g *group, ok bool) {
	var ch *channel
	for _, w := range g.confirm {
		if w.ch.dead || w.ch.closing {
			continue
		}
		if ch != nil && ch != w.ch {
			ch.tellConfirms()
		}
		if ch = w.ch; w.seq == 0 { // of a transaction
			ch.tx.lost = ch.tx.lost || !ok
			continue
		}
		ch.confirms.Answer(w.seq, ok)
	}
	if ch != nil {
		ch.tellConfirms()
		c.w.Wake()
	}
}

// tellConfirms tells the publisher what was answered.
func (ch *channel) tellConfirms() {
	o, taken := ch.c.w.Out(), 0
	o.B, taken = ch.confirms.Tell(o.B, ch.id)
	ch.counter.Add(topology.Confirmed, taken)
}
