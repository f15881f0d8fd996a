package shovel

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/protocol/rabbitmq/transfer"
	"trine/internal/protocol/rabbitmq/wire"
)

// A shovel from an exchange consumes from its buffer, a durable queue on the source that is bound to the exchange. The
// buffer outlives the shovel's connections, so that it collects the messages that are published between them.

// bufferName returns a name that no other shovel uses on the source.
func (s *shovel) bufferName() string {
	name := BufferPrefix + s.parameter.VHost + ":" + s.parameter.Name
	if slices.ContainsFunc(s.Source.URIs, func(u client.URI) bool { return !u.Local() }) {
		name += " -> " + s.front.UniqueName()
	}
	if len(name) > wire.ShortMax {
		return fmt.Sprintf("%s%x", BufferPrefix, sha256.Sum256([]byte(name)))
	}
	return name
}

// resources identifies the buffer and its binding.
func (s *shovel) resources() string {
	return fmt.Sprintf("%q %q %q %q", s.Source.URIs, s.buffer, *s.Source.exchange, *s.Source.key)
}

// bindSource returns the queue that receives the messages of the source exchange.
func (s *shovel) bindSource(ctx context.Context, ch *client.Channel) (*wire.QueueDeclareOk, error) {
	// A mistyped exchange must not leave a queue behind.
	if _, err := ch.Call(ctx, &wire.ExchangeDeclare{Exchange: *s.Source.exchange, Passive: true}); err != nil {
		return nil, err
	}
	if s.buffer != "" {
		queue, err := s.bindBuffer(ctx, ch.Conn)
		if !client.IsCode(err, wire.AccessRefused) {
			return queue, err
		}
		// A shovel that does not run would miss all messages.
		s.warn("shovel may not use a durable queue on its source; it misses messages while it is disconnected", err)
	}
	reply, err := ch.Call(ctx, &wire.QueueDeclare{Exclusive: true})
	if err != nil {
		return nil, err
	}
	queue := reply.(*wire.QueueDeclareOk) // Call has checked the type
	_, err = ch.Call(ctx, &wire.QueueBind{Queue: queue.Queue, Exchange: *s.Source.exchange, RoutingKey: *s.Source.key})
	return queue, err
}

// bindBuffer declares the buffer unless it exists, and binds it.
func (s *shovel) bindBuffer(ctx context.Context, conn *client.Conn) (*wire.QueueDeclareOk, error) {
	reply, err := conn.Try(ctx, &wire.QueueDeclare{Queue: s.buffer, Passive: true})
	if client.IsCode(err, wire.NotFound) {
		reply, err = conn.Try(ctx, &wire.QueueDeclare{Queue: s.buffer, Durable: true, Arguments: s.Source.queueArgs})
	}
	if err != nil {
		return nil, err
	}
	_, err = conn.Try(ctx, &wire.QueueBind{Queue: s.buffer, Exchange: *s.Source.exchange, RoutingKey: *s.Source.key})
	return reply.(*wire.QueueDeclareOk), err
}

// cleanup runs after the shovel was deleted, or its source was changed.
func (s *shovel) cleanup(ctx context.Context, r *transfer.Run) {
	r.Envelopes = s.keepsFormat()
	ch, _, err := s.open(ctx, r, &s.Source)
	if err == nil {
		err = s.releaseBuffer(ctx, r, ch)
	}
	if err != nil && !client.IsCode(err, wire.NotFound) {
		s.warn("failed to remove the queue of a deleted or changed shovel from its source", err)
	}
}

// releaseBuffer deletes the buffer of a deleted shovel. That of a changed one is passed on, or drained first.
func (s *shovel) releaseBuffer(ctx context.Context, r *transfer.Run, ch *client.Channel) error {
	next, exists := s.successor()
	if !exists {
		_, err := ch.Call(ctx, &wire.QueueDelete{Queue: s.buffer})
		return err
	}
	inherits := next != nil && next.buffer == s.buffer && client.ShareAddress(next.Source.URIs, s.Source.URIs)
	if inherits {
		if *next.Source.exchange == *s.Source.exchange && *next.Source.key == *s.Source.key {
			return nil
		}
		_, _ = next.bindBuffer(ctx, ch.Conn) // this only avoids a gap: the successor repeats it, and reports a failure
	}
	_, err := ch.Call(ctx, &wire.QueueUnbind{Queue: s.buffer, Exchange: *s.Source.exchange, RoutingKey: *s.Source.key})
	if err != nil || inherits {
		return err
	}
	m, err := s.newMover(ctx, r, ch)
	if err != nil {
		return err
	}
	return r.MoveWhile(ctx, m, func(ctx context.Context) error { return r.Drain(ctx, m, s.buffer) })
}

// successor returns the current definition with the shovel's name, which is nil if it is invalid.
func (s *shovel) successor() (next *shovel, exists bool) {
	for _, p := range s.front.View().Parameters(s.parameter.VHost, Kind) {
		if p.Name != s.parameter.Name {
			continue
		}
		if d, err := Parse(p.Name, p.Decode()); err == nil {
			next = s.shovels.newShovel(p, d)
		}
		return next, true
	}
	return nil, false
}

func (s *shovel) warn(message string, err error) {
	s.shovels.Log.Warn(message, "front", "amqp", "vhost", s.parameter.VHost, "name", s.parameter.Name, "queue", s.buffer, "err", err)
}

// BufferPrefix begins the name of the queue that collects the messages of a shovel's source exchange.
const BufferPrefix = "shovel: "
