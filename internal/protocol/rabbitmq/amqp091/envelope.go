package amqp091

import (
	"trine/internal/core"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/wire"
)

// This file decides whether a message of another protocol is converted, or travels in an envelope. See
// InProcessAddr.Envelopes.

// queuedMessage returns the message to deliver for a record of a queue.
func (c *conn) queuedMessage(l *core.Lend, queue string) message.Message {
	m := message.Of(&l.Record, queue)
	m.Props = message.WithModifiedAnnotations(m.Props, l.Annotations)
	if c.envelopes {
		return message.Envelop(m, &l.Record, l.Annotations)
	}
	return m
}

// streamMessage returns the message to deliver for a record of a stream.
func (c *conn) streamMessage(e *model.Entry, stream string) message.Message {
	m := message.In(e.Batch, &e.Record, stream)
	if c.envelopes && convert.Gathered(e.Batch) {
		return message.Envelop(m, &e.Record, nil)
	}
	return m
}

// publishEnvelope publishes the AMQP 1.0 message in the envelope that has arrived, with the usual checks.
func (ch *channel) publishEnvelope(now core.Now) error {
	t, c := &ch.content, ch.c
	var in message.Incoming
	if err := in.Parse(t.body); err != nil {
		return wire.Errorf(wire.PreconditionFailed, "invalid AMQP 1.0 message: %v", err)
	}
	if user, ok := in.Sections.Property(encoding.UserID).Bytes(); ok {
		if err := c.Auth.CheckUserID(user); err != nil {
			return err
		}
	}
	in.Owned, t.body, t.props = true, nil, nil
	ch.publisher.Publish(&model.Message{Exchange: t.exchange, Key: t.key, ExtraKeys: in.CC, Mode: ch.mode,
		OnlyKey: c.moving, Mandatory: t.mandatory, Now: now, Record: c.Slab.Record10(now.Wall, t.exchange, t.key, &in),
		Synced: ch.message.Synced, Properties: wire.NoProperties}) // for basic.return
	ch.shareSync()
	return nil
}
