package amqp091

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/bulk"
	"trine/internal/util/ctxtime"
)

// Origin is the exchange and routing key that consumers see instead of those by which a message is routed. It has no
// effect if Exchange is empty.
type Origin struct{ Exchange, Key string }

// MayPublish reports whether the user has the permissions to publish to an exchange, which need not exist.
func (d *LocalConn) MayPublish(exchange, key string) bool {
	for {
		err := d.checkPublish(exchange, key)
		if p := auth.PendingIn(err); p == nil || p.Wait(context.Background()) != nil {
			return err == nil
		}
	}
}

func (d *LocalConn) checkPublish(exchange, key string) error {
	d.wire.Lock()
	defer d.wire.Unlock()
	ch := d.c.(*conn).channels[1]
	if ch == nil {
		return net.ErrClosed
	}
	return ch.CheckPublish([]byte(exchange), []byte(key))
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

// confirmation is the broker's answer to a published message.
type confirmation struct {
	answered bool // by basic.ack or basic.nack
	acked    bool
	returned bool // it matched no queue
}

// publish publishes messages in order with the mandatory flag, and returns the confirmation of each. After an error,
// at least one message is not answered.
func (d *LocalConn) publish(ctx context.Context, exchange string, messages []LocalMessage) ([]confirmation, error) {
	frames, base := d.publishFrames(exchange, messages), d.published
	d.published += uint64(len(messages))
	d.expectOrigins(messages)
	c := confirmTracker{messages: messages, confirmations: make([]confirmation, len(messages))}
	for ; c.oldest < len(messages); frames = nil {
		r, err := d.await(ctx, frames)
		if err != nil {
			return c.confirmations, err
		}
		switch m := r.method.(type) {
		case *wire.BasicAck:
			c.answer(int(m.DeliveryTag-base-1), m.Multiple, true)
		case *wire.BasicNack:
			c.answer(int(m.DeliveryTag-base-1), m.Multiple, false)
		case *wire.BasicReturn:
			i := c.findReturned(string(m.RoutingKey), &r)
			c.confirmations[i].returned, c.returned = true, i+1
		}
	}
	return c.confirmations, nil
}

// confirmTracker matches the broker's replies to published messages.
type confirmTracker struct {
	messages      []LocalMessage
	confirmations []confirmation
	oldest        int // the first message without an answer
	returned      int // the message after the last returned one
}

// answer records a basic.ack or basic.nack for the message at the index last.
func (c *confirmTracker) answer(last int, multiple, acked bool) {
	first := last
	if multiple {
		first = c.oldest
	}
	for i := first; i <= last; i++ {
		if m := &c.confirmations[i]; !m.answered {
			m.answered, m.acked = true, acked
		}
	}
	for c.oldest < len(c.messages) && c.confirmations[c.oldest].answered {
		c.oldest++
	}
}

// findReturned returns the index of the message in a basic.return. It has no delivery tag, but returns arrive in order
// and before their confirmations. The properties must match too, because headers can affect the routing.
func (c *confirmTracker) findReturned(key string, r *reply) int {
	for i := max(c.returned, c.oldest); i < len(c.messages); i++ {
		sent := &c.messages[i]
		if !c.confirmations[i].answered && sent.Key == key && bytes.Equal(sent.Body, r.body) && bytes.Equal(sent.Properties, r.props) {
			return i
		}
	}
	return c.oldest // a return must fail the batch even if it matches no message
}

func (d *LocalConn) publishFrames(exchange string, messages []LocalMessage) []byte {
	size := 0
	for i := range messages {
		size += 64 + len(exchange) + len(messages[i].Key) + len(messages[i].Properties) + len(messages[i].Body)
	}
	frames := make([]byte, 0, size)
	publish := wire.BasicPublish{Exchange: []byte(exchange), Mandatory: true}
	for i := range messages {
		publish.RoutingKey = append(publish.RoutingKey[:0], messages[i].Key...)
		frames = wire.AppendMethod(frames, 1, &publish)
		frames = wire.AppendContent(frames, 1, messages[i].Properties, messages[i].Body, d.frameMax)
	}
	return frames
}

// Publish publishes one message, waits for its confirmation, and reports whether it matched a queue. The error is of
// the kind core.Refused if a queue has rejected it.
func (d *LocalConn) Publish(ctx context.Context, exchange, key string, props wire.Properties, body []byte) (routed bool, err error) {
	confirmations, err := d.publish(ctx, exchange, []LocalMessage{{Key: key, Properties: props, Body: body}})
	if err != nil {
		return false, err
	}
	if !confirmations[0].acked {
		err = &core.Error{Op: "publish", Name: exchange, Kind: core.Refused}
	}
	return !confirmations[0].returned, err
}

// PublishAll publishes messages in order, and waits for their confirmations. It reports the outcomes to results from
// index first on, and returns whether all were acknowledged.
func (d *LocalConn) PublishAll(ctx context.Context, exchange string, messages []LocalMessage, first int, results *bulk.Results) bool {
	confirmations, err := d.publish(ctx, exchange, messages)
	ok := true
	for i, c := range confirmations {
		outcome, failure := bulk.Unknown, error(nil)
		switch {
		case c.returned:
			outcome = bulk.NotStored
			failure = fmt.Errorf("exchange %q did not route the message to any queue (routing key %q)", exchange, messages[i].Key)
		case !c.answered:
			failure = withoutReplyCode(err)
			if refusal, is := err.(*wire.Error); is && len(messages) == 1 && refusal.Code != wire.InternalError {
				outcome = bulk.NotStored
			}
		case c.acked:
			outcome = bulk.Acknowledged
		default:
			failure = core.Fail("publish", core.Unavailable,
				"a queue rejected the message (basic.nack); it may be at its length limit, out of disk space, unavailable, "+
					"or a read-only copy on a standby (see trine link list)")
		}
		if results.Outcomes[first+i] = outcome; failure != nil {
			results.Fail(first+i, failure)
			ok = false
		}
	}
	return ok
}

// AwaitRate waits until the pause is over that the published messages have caused by exceeding the rate of the virtual
// host, or until ctx ends. Call it before responding to the publisher, because there is no socket to stop reading.
func (d *LocalConn) AwaitRate(ctx context.Context) {
	d.wire.Lock()
	pause := d.c.(*conn).Flow.PausedUntil() - d.wire.Now().Mono
	d.wire.Unlock()
	if pause > 0 {
		_ = ctxtime.Sleep(ctx, time.Duration(pause)) // the messages already have their outcomes
	}
}

// plainRefusal is an AMQP error whose text lacks the name of its reply code.
type plainRefusal struct{ cause *wire.Error }

func (r plainRefusal) Error() string { return r.cause.Text }
func (r plainRefusal) Unwrap() error { return r.cause }

// withoutReplyCode rewords an AMQP error for Trine's API, and returns other errors unchanged.
func withoutReplyCode(err error) error {
	refusal, ok := err.(*wire.Error)
	if !ok {
		return err
	}
	if denial := auth.DenialIn(refusal); denial != nil {
		return denial
	}
	return plainRefusal{refusal}
}

// IgnoreCC makes the connection route messages only by their routing key, and not by their CC and BCC headers.
func (d *LocalConn) IgnoreCC() {
	d.wire.Lock()
	defer d.wire.Unlock()
	d.c.(*conn).moving = true
}
