package amqp091

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/wire"
)

// content is a message that is arriving: method, header, body frames.
type content struct {
	expects   uint8 // the type of frame that must come next; 0: a method
	exchange  []byte
	key       []byte
	mandatory bool
	props     wire.Properties // in the connection's slab
	fields    wire.Fields     // of props
	body      []byte          // in the slab; grows to size
	size      int
}

// unexpected is the reply to any other frame than the one that must come next.
func (t *content) unexpected() error {
	text := "expected content body, got non content body frame instead"
	if t.expects == wire.FrameHeader {
		text = "expected content header for class 60, got non content header frame instead"
	}
	return &wire.Error{Code: wire.UnexpectedFrame, ID: wire.IDBasicPublish, Text: text}
}

// lacks gives the bytes of the body that are announced and have not arrived.
func (t *content) lacks() int {
	if t.expects != wire.FrameBody {
		return 0
	}
	return t.size - len(t.body)
}

// spare returns the memory that a large body has allocated for bytes that have not arrived.
func (t *content) spare() int {
	if len(t.body) <= admittedBytes {
		return 0
	}
	return min(t.lacks(), cap(t.body)-len(t.body))
}

// drop forgets what has arrived and says how many bytes that was.
func (t *content) drop() int {
	n := len(t.body)
	t.expects, t.body, t.props = 0, nil, nil
	return n
}

// publish takes basic.publish.
func (ch *channel) publish(payload []byte) error {
	var p wire.Publish
	if err := p.Read(payload); err != nil {
		return err
	}
	if p.Immediate {
		return &wire.Error{Code: wire.NotImplemented, ID: wire.IDBasicPublish, Text: "immediate=true"}
	}
	t := &ch.content
	t.exchange = append(t.exchange[:0], p.Exchange...)
	t.key = append(t.key[:0], p.RoutingKey...)
	t.mandatory = p.Mandatory
	t.expects = wire.FrameHeader
	return nil
}

// contentFrame takes a header or body frame.
func (ch *channel) contentFrame(now core.Now, f wire.Frame) error {
	t := &ch.content
	switch {
	case t.expects == 0:
		return errNoMethod()
	case f.Type != t.expects:
		return t.unexpected()
	case f.Type == wire.FrameHeader:
		if err := ch.header(f.Payload); err != nil {
			return err
		}
	default:
		if len(t.body)+len(f.Payload) > t.size {
			return &wire.Error{Code: wire.FrameError, ID: wire.IDBasicPublish,
				Text: "content body frame exceeds remaining content size"}
		}
		if err := ch.body(f.Payload); err != nil {
			return err
		}
	}
	if t.expects != wire.FrameBody || len(t.body) < t.size {
		return nil
	}
	ch.c.partial -= len(t.body)
	t.expects = 0
	return withID(ch.arrived(now), wire.IDBasicPublish)
}

func (ch *channel) header(payload []byte) error {
	t, c := &ch.content, ch.c
	var fields wire.Fields
	h, err := wire.ParseHeader(payload, &fields)
	if err != nil {
		return withID(err, wire.IDBasicPublish)
	}
	if h.Class != wire.IDBasicPublish.Class() {
		return &wire.Error{Code: wire.UnexpectedFrame, ID: wire.IDBasicPublish,
			Text: fmt.Sprintf("expected content header for class 60, got one for class %d instead", h.Class)}
	}
	if h.Weight != 0 {
		return t.unexpected()
	}
	if err := c.Limits.CheckSize(h.BodySize); err != nil {
		t.drop()
		return withID(err, wire.IDBasicPublish)
	}
	t.size = int(h.BodySize)
	t.props = c.Slab.Take(len(h.Raw))
	copy(t.props, h.Raw)
	_, _ = t.fields.Read(t.props) // the same bytes as above
	t.body = nil
	t.expects = wire.FrameBody
	c.coming += t.size
	if ch.mode == model.Transactional {
		return withID(ch.tx.reserve(c, t.size), wire.IDBasicPublish)
	}
	return nil
}

// body adds a frame's part. A large body's memory grows as its bytes arrive.
func (ch *channel) body(part []byte) error {
	t, c := &ch.content, ch.c
	c.spare -= t.spare()
	if t.body == nil && t.size <= message.SlabbedMax {
		t.body = c.Slab.Take(t.size)[:0]
	}
	if n := len(t.body) + len(part); n > cap(t.body) {
		t.body = record.AppendBytes(record.UnclearedBuffer(bodyCapacity(n, t.size)), t.body)
	}
	t.body = append(t.body, part...)
	c.coming -= len(part)
	c.spare += t.spare()
	if c.partial += len(part); c.partial > partialBytesMax {
		return wire.Errorf(wire.ResourceError, "partially received messages exceed the connection's limit of %d bytes", partialBytesMax)
	}
	return nil
}

// admittedBytes is the most of a body that arrives before its socket has consulted the node's memory budget.
const admittedBytes = 128 << 10

// bodyCapacity returns the memory for a body of size bytes, of which some have arrived. It stays small while the
// socket may still have to wait for the node's memory budget.
func bodyCapacity(arrived, size int) int {
	const (
		uncounted = 64 << 10 // a socket never waits for a body of this size
		firstRead = 4 << 10  // it waits after this much if memory is low
	)
	switch {
	case size <= uncounted:
		return size
	case arrived <= firstRead:
		return firstRead
	case arrived <= admittedBytes:
		return min(size, admittedBytes)
	}
	return min(size, max(4*arrived, 1<<20))
}

// arrived takes a whole message.
func (ch *channel) arrived(now core.Now) error {
	if ch.c.migrating {
		return ch.enqueueMigrated(now)
	}
	t, m := &ch.content, &ch.message
	if ch.c.envelopes && message.IsEnvelope(&t.fields) {
		return ch.publishEnvelope(now)
	}
	m.Exchange, m.Key, m.Fields = t.exchange, t.key, &t.fields
	known, err := ch.publisher.Authorize(m)
	if err != nil {
		ch.RetryOrFail(err, func() { ch.abort(ch.arrived(ch.c.w.Now())) }, ch.abort)
		return nil
	}
	if !known {
		ch.FindTargetExchange(string(t.exchange), func(_ *model.Exchange, err error) {
			if err == nil {
				err = ch.arrived(ch.c.w.Now())
			}
			ch.abort(err)
		})
		return nil
	}
	if err := ch.checkProperties(); err != nil {
		return err
	}
	if ch.mode == model.Transactional {
		return ch.addToTransaction(t, now)
	}
	ch.route(t, now)
	return nil
}

// checkProperties refuses what a message may not say of itself.
func (ch *channel) checkProperties() error {
	f := &ch.content.fields
	if err := ch.c.CheckProperties(f); err != nil {
		return err
	}
	if f.Flags&wire.HasReplyTo != 0 && string(f.ReplyTo) == model.ReplyQueue {
		return ch.rewriteReplyTo()
	}
	return nil
}

// route publishes a message that has passed all checks.
func (ch *channel) route(t *content, now core.Now) {
	ch.publisher.Route(ch.buildMessage(t, now))
	ch.shareSync()
	ch.message.Record.Value = nil // an idle channel must not keep a large body
}

// shareSync must be called after routing a message. If that has begun to synchronize the metadata, the synchronization
// also covers all frames that have arrived so far.
func (ch *channel) shareSync() {
	if ch.Synchronizing() {
		ch.syncedRead, ch.syncedBytes = ch.c.reads, len(ch.backlog)
	}
}

// buildMessage moves the properties and the body of t into the channel's model.Message.
func (ch *channel) buildMessage(t *content, now core.Now) *model.Message {
	m := &ch.message
	m.Exchange, m.Key, m.Properties, m.Fields = t.exchange, t.key, t.props, &t.fields
	m.Mode, m.Mandatory, m.Now, m.OnlyKey = ch.mode, t.mandatory, now, ch.c.moving
	exchange, key := ch.c.nextOrigin(t)
	m.Record = ch.c.Slab.Record(now.Wall, exchange, key, message.WithoutBCC(t.props, &t.fields), &t.fields, t.body)
	t.body, t.props = nil, nil
	return m
}

// giveBack returns an unroutable message.
func (ch *channel) giveBack(m *model.Message) {
	o := ch.c.w.Out()
	o.B = wire.AppendMethod(o.B, ch.id, &wire.BasicReturn{Code: wire.NoRoute, Text: "NO_ROUTE",
		Exchange: m.Exchange, RoutingKey: m.Key})
	ch.c.content(ch.id, m.Properties, m.Record.Value)
}
