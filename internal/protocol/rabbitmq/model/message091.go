package model

import (
	"encoding/binary"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
)

// This file has the rules that the protocols with the messages and consumers of AMQP 0-9-1 share: that one and STOMP.

// CheckSize returns an error if a message's body is too large.
func (l *Limits) CheckSize(size uint64) error {
	if size > uint64(l.MessageMax) {
		return wire.Errorf(wire.PreconditionFailed, "message size %d is larger than configured max size %d",
			size, l.MessageMax)
	}
	return nil
}

// CheckProperties returns an error if the client may not publish a message with this user-id or expiration.
func (c *Client) CheckProperties(f *wire.Fields) error {
	if f.Flags&wire.HasUserID != 0 {
		if err := c.Auth.CheckUserID(f.UserID); err != nil {
			return err
		}
	}
	if f.Flags&wire.HasExpiration != 0 {
		if _, err := message.Expiration(f.Expiration); err != nil {
			return err
		}
	}
	return nil
}

// NackOutcome returns the outcome of a negative acknowledgment. failed counts it toward the delivery limit.
func NackOutcome(requeue, failed bool) core.Outcome {
	switch {
	case requeue && failed:
		return core.Return
	case requeue:
		return core.Requeue
	case failed:
		return core.RejectFailed
	}
	return core.Reject
}

// AckTimeoutError returns the reply for a delivery that was not acknowledged in time.
func AckTimeoutError(channel uint16, timeout core.Time) *wire.Error {
	return wire.Errorf(wire.PreconditionFailed, "delivery acknowledgement on channel %d timed out. Timeout value used: "+
		"%d ms. This timeout value can be configured, see consumers doc guide to learn more", channel, timeout/core.Millisecond)
}

// ReadOptionsOf returns the position and the filter in the validated arguments of a stream's consumer.
func ReadOptionsOf(args wire.Table, now core.Stamp) ReadOptions {
	o := ReadOptions{Start: StartOf(args, now)}
	if filter := message.FilterOf(args); filter != nil {
		o.Filter = func(e *Entry) bool { return filter.Matches(e.Batch, &e.Record) }
	}
	return o
}

// WithOffset adds the header x-stream-offset to the properties of the entry's message.
func (e *Entry) WithOffset(p wire.Properties) wire.Properties {
	offset := wire.Value{Type: wire.TypeInt64, Raw: binary.BigEndian.AppendUint64(nil, uint64(e.Offset))}
	return message.WithHeader(p, "x-stream-offset", offset)
}

// WithCounters adds the headers that tell how often a quorum queue's message was delivered before.
func (cs *Consumer) WithCounters(p wire.Properties, l *core.Lend) wire.Properties {
	if l.Acquired() == 0 {
		return p
	}
	tracked := cs.channel.client.broker.TracksReturns(cs.Queue)
	if tracked {
		p = withNumber(p, "x-acquired-count", l.Acquired())
	}
	if l.Returned > 0 && (tracked || cs.Queue.Kind == topology.Quorum) {
		p = withNumber(p, "x-delivery-count", l.Returned)
	}
	return p
}

func withNumber(p wire.Properties, header string, n int32) wire.Properties {
	v, _ := wire.Table(nil).PutInt("n", int64(n)).Get("n")
	return message.WithHeader(p, header, v)
}
