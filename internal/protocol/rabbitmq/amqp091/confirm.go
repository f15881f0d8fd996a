package amqp091

import (
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/wire"
)

// confirmSelect takes confirm.select.
func (ch *channel) confirmSelect(m *wire.ConfirmSelect) error {
	if ch.mode == model.Transactional {
		return wire.Errorf(wire.PreconditionFailed, "cannot switch from tx to confirm mode")
	}
	ch.mode = model.Confirmed
	ch.answer(nil, m.NoWait, &wire.ConfirmSelectOk{})
	return nil
}

// confirm handles the outcomes of published messages.
func (ch *channel) confirm(outcomes []model.Outcome) {
	if ch.mode == model.Transactional {
		for i := range outcomes {
			ch.tx.lost = ch.tx.lost || outcomes[i].Status.Refused()
		}
		return
	}
	out, through := ch.c.w.Out(), ch.publisher.ConfirmedThrough()
	out.B = appendConfirms(out.B, ch.id, outcomes, ch.confirmedThrough, through)
	ch.confirmedThrough = through
}

// appendConfirms appends a basic.nack for each refused message, one basic.ack for the accepted messages up to the
// sequence number through, and one for each later message. previous is the value of through in the previous call.
func appendConfirms(b []byte, channel uint16, outcomes []model.Outcome, previous, through uint64) []byte {
	last := uint64(0)
	for i := range outcomes {
		if o := &outcomes[i]; o.Status.Refused() {
			b = wire.AppendConfirm(b, channel, o.Sequence, false, true)
		} else if o.Sequence <= through {
			last = max(last, o.Sequence)
		}
	}
	if last > 0 {
		b = wire.AppendConfirm(b, channel, last, last > previous+1, false)
	}
	for i := range outcomes {
		if o := &outcomes[i]; o.Sequence > through && !o.Status.Refused() {
			b = wire.AppendConfirm(b, channel, o.Sequence, false, false)
		}
	}
	return b
}
