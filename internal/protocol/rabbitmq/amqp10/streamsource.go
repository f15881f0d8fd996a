package amqp10

import (
	"errors"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/amqp10/filter"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/model"
	amqpwire "trine/internal/protocol/rabbitmq/wire"
)

// streamSource reads a stream, or browses a queue without removing its messages.
type streamSource struct {
	link     *outgoingLink
	consumer *model.Consumer
	end      core.Offset // of the stream, when the client last asked to drain or echo
	finding  bool        // end is being determined
	browsing bool        // end is fixed
}

func (l *outgoingLink) attachStream(filters filter.Set) {
	c, q := l.session.conn, l.queue
	if filters.Ignored != nil {
		c.RecordRefusal("filter", filters.Ignored)
	}
	if err := declare.Consumer(filters.Arguments, q.Kind, declare.OfQueue(q)); err != nil {
		l.fail(wire.Errorf(wire.PreconditionFailed, "%s", declare.WithoutErlangTerms(model.AsReply(err).Text)))
		return
	}
	l.filter, _, _ = encoding.Cut(filters.Effective)
	src := l.newStreamSource(filters.Arguments)
	options := model.ReadOptions{Start: model.StartOf(filters.Arguments, c.wire.Now().Wall),
		Filter: entryFilter(&filters, q.Name, c.Broker())}
	src.consumer.Seek(options, func(err error) {
		if errors.Is(err, model.ErrQueueUnavailable) {
			// With any other text, RabbitMQ's Java client permanently closes a consumer that it is recovering.
			err = wire.Errorf(wire.InternalError, "stream queue '%s' in vhost '%s' does not have a running replica on "+
				"the local node (its leader is unavailable)", q.Name, q.VHost)
		}
		if !l.failed(err) {
			l.accept("copy", filter.Capabilities())
		}
	})
}

func (l *outgoingLink) attachBrowser() {
	src := l.newStreamSource(nil)
	src.consumer.Browse(func(end core.Offset, err error) {
		if src.browsing, src.end = true, end; !l.failed(err) {
			l.accept("copy", nil)
		}
	})
}

func (l *outgoingLink) newStreamSource(arguments amqpwire.Table) *streamSource {
	src := &streamSource{link: l}
	src.consumer = l.session.ch.Subscribe(l.queue, model.ConsumerOptions{
		Attach: core.Attach{Tag: l.tag()}, NoAck: l.settled, Arguments: arguments,
		OnReadable: src.serve, OnCancel: func(err error) { l.fail(cancelError(err)) },
	})
	l.source = src
	return src
}

// entryFilter returns the function that selects the entries of a stream, or nil to select all.
func entryFilter(filters *filter.Set, stream string, b *model.Broker) func(*model.Entry) bool {
	values, expression := message.FilterOf(filters.Arguments), filters.Expression
	if values == nil && expression == nil {
		return nil
	}
	clock := b.Clock()
	encoder := message.Encoder{ReceivedTime: b.SetsTimestamps()} // not the connection's, because the filter runs without the lock
	return func(e *model.Entry) bool {
		if matches := values.Matches(e.Batch, &e.Record); !matches || expression == nil {
			return matches
		}
		encoder.LoadFromBatch(e.Batch, &e.Record, stream)
		defer encoder.Release()
		return expression.MatchSections(encoder.Sections(), int64(clock().Wall))
	}
}

func (src *streamSource) serve() {
	l, s := src.link, src.link.session
	if l.stopped || l.request != nil {
		return
	}
	if err := src.deliver(); err != nil {
		s.fail(err)
		return
	}
	if l.requested && !src.finding {
		src.findEnd()
	}
	position := src.consumer.Position()
	caughtUp := position < 0 || position >= src.end
	blocked := !s.canSend() || s.conn.OutputFull()
	// As with a queue, the reply to an echo follows the deliveries that are possible now.
	if !l.requested && !src.finding && !l.sending() && (l.credit == 0 || caughtUp || blocked && !l.drain) {
		if caughtUp {
			position = src.end
		}
		l.answer(int64(src.end-position), encoding.Value{})
	}
	switch {
	case !s.canSend() || s.conn.OutputFull():
		l.schedule()
	case l.credit > 0 && !(src.browsing && caughtUp):
		src.consumer.Read()
	}
}

func (src *streamSource) deliver() (err *wire.Error) {
	l, s := src.link, src.link.session
	entries, n := src.consumer.Entries(), 0
	for ; n < len(entries) && l.credit > 0 && s.canSend() && !s.conn.OutputFull(); n++ {
		e := &entries[n]
		s.conn.encoder.LoadFromBatch(e.Batch, &e.Record, l.queue.Name)
		if err = l.sendLoaded(&message.Delivery{HasOffset: !src.browsing, Offset: e.Offset}); err != nil {
			break
		}
	}
	src.consumer.Advance(n)
	return err
}

func (src *streamSource) findEnd() {
	if src.link.requested = false; src.browsing {
		return
	}
	src.finding = true
	src.consumer.FindEnd(func(end core.Offset, err error) {
		if src.finding, src.end = false, end; err != nil {
			src.link.fail(cancelError(err))
		}
		src.serve()
	})
}

func (src *streamSource) stop() {}

func (src *streamSource) detach(done func()) { src.consumer.Detach(done) }
