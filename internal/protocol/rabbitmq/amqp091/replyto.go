package amqp091

import (
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/wire"
)

// consumeReplies takes basic.consume on the pseudo-queue of direct reply-to.
func (ch *channel) consumeReplies(m *wire.BasicConsume) error {
	if !m.NoAck {
		return wire.Errorf(wire.PreconditionFailed, "reply consumer cannot acknowledge")
	}
	if ch.reply != nil {
		return wire.Errorf(wire.PreconditionFailed, "reply consumer already set")
	}
	ch.DeclareReplyQueue(func(q *model.Queue, err error) {
		if ch.abort(err); err == nil {
			ch.reply = ch.attach(m, q)
		}
	})
	return nil
}

// rewriteReplyTo puts the name of the channel's reply queue into the message that is arriving.
func (ch *channel) rewriteReplyTo() error {
	if ch.reply == nil {
		return wire.Errorf(wire.PreconditionFailed, "fast reply consumer does not exist")
	}
	t := &ch.content
	t.fields.ReplyTo = []byte(ch.reply.Queue.Name)
	t.props = t.fields.Append(ch.c.Slab.Take(len(t.props) + wire.ShortMax)[:0])
	return nil
}
