package amqp091

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/front/bulk"
	"trine/internal/protocol/rabbitmq/wire"
)

// Origin is the exchange and routing key that consumers see instead of those by which a message is routed. It has no
// effect if Exchange is empty.
type Origin struct{ Exchange, Key string }

// MayPublish reports whether the user has the permissions to publish to an exchange, which need not exist.
func (d *LocalConn) MayPublish(exchange, key string) bool {
	d.wire.Lock()
	defer d.wire.Unlock()
	ch := d.c.(*conn).channels[1]
	return ch != nil && ch.MayPublish([]byte(exchange), []byte(key))
}

// expectOrigins passes the origins of the next messages to the connection, because no frame can carry them.
func (d *LocalConn) expectOrigins(messages []LocalMessage) {
	var origins []Origin
	if slices.ContainsFunc(messages, func(m LocalMessage) bool { return m.Origin.Exchange != "" }) {
		for i := range messages {
			origins = append(origins, messages[i].Origin)
		}
	}
	d.wire.Lock()
	defer d.wire.Unlock()
	d.c.(*conn).origins = origins
}

// nextOrigin returns the exchange and routing key to store with a message that has arrived.
func (c *conn) nextOrigin(t *content) (exchange, key []byte) {
	if len(c.origins) == 0 {
		return t.exchange, t.key
	}
	o := c.origins[0]
	if c.origins = c.origins[1:]; o.Exchange == "" {
		return t.exchange, t.key
	}
	return []byte(o.Exchange), []byte(o.Key)
}

// PublishAll publishes messages in order with the mandatory flag, and waits for their confirmations. The channel must
// be in confirm mode. It reports the outcomes to results from index first on, and returns whether all were acknowledged.
func (d *LocalConn) PublishAll(ctx context.Context, exchange string, messages []LocalMessage, first int, results *bulk.Results) bool {
	size := 0
	for i := range messages {
		size += 64 + len(exchange) + len(messages[i].Key) + len(messages[i].Properties) + len(messages[i].Body)
	}
	frames, outcomes := make([]byte, 0, size), results.Outcomes[first:first+len(messages)]
	publish := wire.BasicPublish{Exchange: []byte(exchange), Mandatory: true}
	for i := range messages {
		publish.RoutingKey = append(publish.RoutingKey[:0], messages[i].Key...)
		frames = wire.AppendMethod(frames, 1, &publish)
		frames = wire.AppendContent(frames, 1, messages[i].Properties, messages[i].Body, d.frameMax)
		outcomes[i] = bulk.Unknown
	}
	d.expectOrigins(messages)
	c := confirmations{messages: messages, outcomes: outcomes, answered: make([]bool, len(messages)), base: d.published}
	d.published += uint64(len(messages))
	ok := true
	for ; c.oldest < len(messages); frames = nil {
		r, err := d.await(ctx, frames)
		if err != nil {
			if refusal, is := err.(*wire.Error); is && len(messages) == 1 && refusal.Code != wire.InternalError {
				outcomes[0] = bulk.NotStored
			}
			results.Fail(first+c.oldest, err)
			return false
		}
		if i, err := c.handle(&r); err != nil {
			results.Fail(first+i, err)
			ok = false
		}
	}
	return ok
}

// confirmations matches the broker's replies to published messages.
type confirmations struct {
	messages []LocalMessage
	outcomes []bulk.Outcome
	answered []bool
	base     uint64 // the delivery tag before that of the first message
	oldest   int    // the first message without an answer
	returned int    // the message after the last returned one
}

// handle records a reply. If the reply reports a failure, handle returns it with the index of its message.
func (c *confirmations) handle(r *reply) (int, error) {
	switch m := r.method.(type) {
	case *wire.BasicAck:
		c.answer(m.DeliveryTag, m.Multiple, true)
	case *wire.BasicNack:
		return c.answer(m.DeliveryTag, m.Multiple, false), core.Fail("publish", core.Unavailable,
			"a queue rejected the message (basic.nack); it may be at its length limit, out of disk space, unavailable, "+
				"or a read-only copy on a standby (see trine link list)")
	case *wire.BasicReturn:
		i := c.findReturned(string(m.RoutingKey), r)
		c.outcomes[i], c.returned = bulk.NotStored, i+1
		return i, fmt.Errorf("exchange %q did not route the message to any queue (routing key %q)", m.Exchange, m.RoutingKey)
	}
	return 0, nil
}

// findReturned returns the index of the message in a basic.return. It has no delivery tag, but returns arrive in order
// and before their confirmations. The properties must match too, because headers can affect the routing.
func (c *confirmations) findReturned(key string, r *reply) int {
	for i := max(c.returned, c.oldest); i < len(c.messages); i++ {
		sent := &c.messages[i]
		if !c.answered[i] && sent.Key == key && bytes.Equal(sent.Body, r.body) && bytes.Equal(sent.Properties, r.props) {
			return i
		}
	}
	return c.oldest // a return must fail the batch even if it matches no message
}

// answer records a confirmation, and returns the first message that it covers.
func (c *confirmations) answer(tag uint64, multiple, acked bool) int {
	last := int(tag - c.base - 1)
	first := last
	if multiple {
		first = c.oldest
	}
	for i := first; i <= last; i++ {
		if acked && !c.answered[i] && c.outcomes[i] == bulk.Unknown {
			c.outcomes[i] = bulk.Acknowledged
		}
		c.answered[i] = true
	}
	for c.oldest < len(c.answered) && c.answered[c.oldest] {
		c.oldest++
	}
	return first
}

// IgnoreCC makes the connection route messages only by their routing key, and not by their CC and BCC headers.
func (d *LocalConn) IgnoreCC() {
	d.wire.Lock()
	defer d.wire.Unlock()
	d.c.(*conn).moving = true
}
