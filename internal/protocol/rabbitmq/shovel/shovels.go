package shovel

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/transfer"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/util/ctxtime"
)

// Kind is the kind of a shovel's transfer, and the component of its parameter.
const Kind = "shovel"

// Shovels derives transfers from the cluster's parameters.
type Shovels struct{ Front *amqp091.Front }

// Specs returns a transfer for every shovel.
func (s Shovels) Specs() (specs []transfer.Spec) {
	for _, p := range s.Front.View().Parameters("", Kind) {
		specs = append(specs, s.spec(p))
	}
	return specs
}

func (s Shovels) spec(p topology.Parameter) transfer.Spec {
	consent := transfer.ConsentOf(s.Front.Core().Cluster(), p)
	spec := transfer.Spec{Kind: Kind, VHost: p.VHost, Name: p.Name, Version: consent.Version, Author: consent.Author}
	d, err := Parse(p.Name, p.Decode())
	if err != nil {
		spec.Stopped = "invalid definition: " + err.Error()
		return spec
	}
	spec.ReconnectDelay, spec.Info = d.reconnectDelay, map[string]any{"ack_mode": string(d.ackMode)}
	d.Source.describe("src_", spec.Info)
	d.Dest.describe("dest_", spec.Info)
	if consent.Author.User != "" {
		spec.Info["started_by"] = consent.Author.User
	}
	if !consent.Given {
		spec.Stopped = transfer.NoConsent
		if command := auth.SuggestCommand("shovel start", p.Name, "--vhost", p.VHost); command != "" {
			spec.Stopped += "; to start it: " + command
		}
	}
	if err := d.CheckVersion(s.Front.Core().Cluster().Version()); err != nil {
		spec.Stopped = err.Error()
	}
	spec.Run = (&shovel{Definition: d, front: s.Front, parameter: p}).run
	return spec
}

// describe adds the status fields of an end to info.
func (e *End) describe(prefix string, info map[string]any) {
	info[prefix+"protocol"], info[prefix+"uri"] = e.protocol, e.URIs[0].String()
	for name, value := range map[string]*string{"queue": e.queue, "exchange": e.exchange, "exchange_key": e.key} {
		if value != nil {
			info[prefix+name] = *value
		}
	}
}

// shovel is a shovel that can run.
type shovel struct {
	*Definition
	front     *amqp091.Front
	parameter topology.Parameter
}

func (s *shovel) run(ctx context.Context, r *transfer.Run) error {
	r.Envelopes = s.keepsFormat()
	// The destination comes first: without it, a queue bound to the source exchange would only collect messages.
	dest, _, err := s.open(ctx, r, &s.Dest)
	if err != nil {
		return fmt.Errorf("destination: %w", err)
	}
	source, queue, err := s.open(ctx, r, &s.Source)
	if err == nil && queue == nil {
		queue, err = s.bindTemporaryQueue(ctx, source)
	}
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	m := &transfer.Mover{Source: source, Dest: dest, AckMode: s.ackMode, Prefetch: s.prefetch, RetryRefused: true,
		Mandatory: s.Dest.queue != nil, Transform: s.transform(source.Conn.URI, dest.Conn.URI)}
	m.Redial = func(ctx context.Context) (*client.Channel, error) {
		ch, _, err := s.open(ctx, r, &s.Dest)
		if err == nil {
			dest = ch
		}
		return ch, err
	}
	if s.deleteAfter != never {
		if m.Limit = s.deleteAfter - r.Forwarded(); s.deleteAfter == queueLength {
			m.Limit = int64(queue.Messages)
		}
		if m.Limit <= 0 {
			return s.deleteParameter(ctx)
		}
		if m.Prefetch == 0 || int64(m.Prefetch) > m.Limit {
			m.Prefetch = int(m.Limit)
		}
	}
	if m.AckMode == transfer.NoAck && (m.Limit > 0 || s.lifetime > 0) { // it would discard the messages that arrive after the last one
		m.AckMode = transfer.OnPublish
	}
	err = r.Consume(ctx, m, queue.Queue, *cmp.Or(s.consumerName, new("")), s.consumerArgs)
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	r.Running(map[string]any{"src_uri": source.Conn.URI.String(), "dest_uri": dest.Conn.URI.String()})
	err = s.move(ctx, r, m)
	if err != nil {
		return err
	}
	dest.Conn.Close()
	source.Conn.Close()
	return s.deleteParameter(ctx)
}

// move forwards messages, and returns nil when the shovel is due for deletion.
func (s *shovel) move(ctx context.Context, r *transfer.Run, m *transfer.Mover) error {
	if s.lifetime == 0 {
		return r.Move(ctx, m)
	}
	ctx, cancel := context.WithTimeout(ctx, s.lifetime)
	defer cancel()
	err := r.Move(ctx, m)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return nil
	}
	return err
}

// open connects to an end. If the end is a queue, it also makes sure that the queue exists, and returns it.
func (s *shovel) open(ctx context.Context, r *transfer.Run, e *End) (*client.Channel, *wire.QueueDeclareOk, error) {
	conn, err := r.Dial(ctx, e.URIs, "Shovel "+s.parameter.Name)
	if err != nil {
		return nil, nil, err
	}
	var reply wire.Method
	if e.queue != nil {
		reply, err = conn.Try(ctx, &wire.QueueDeclare{Queue: *e.queue, Passive: true})
		if client.IsCode(err, wire.NotFound) && !e.predeclared {
			reply, err = conn.Try(ctx, &wire.QueueDeclare{Queue: *e.queue, Durable: true, Arguments: e.queueArgs})
		}
		if err != nil {
			return nil, nil, err
		}
	}
	queue, _ := reply.(*wire.QueueDeclareOk)
	ch, err := conn.Channel(ctx)
	return ch, queue, err
}

// bindTemporaryQueue declares the exclusive queue that receives the messages of the source exchange.
func (s *shovel) bindTemporaryQueue(ctx context.Context, ch *client.Channel) (*wire.QueueDeclareOk, error) {
	// A failed bind would name the queue, which is different in each attempt.
	if _, err := ch.Call(ctx, &wire.ExchangeDeclare{Exchange: *s.Source.exchange, Passive: true}); err != nil {
		return nil, err
	}
	reply, err := ch.Call(ctx, &wire.QueueDeclare{Exclusive: true})
	if err != nil {
		return nil, err
	}
	queue := reply.(*wire.QueueDeclareOk) // Call has checked the type
	_, err = ch.Call(ctx, &wire.QueueBind{Queue: queue.Queue, Exchange: *s.Source.exchange, RoutingKey: *s.Source.key})
	return queue, err
}

// deleteParameter deletes a shovel that has finished, unless it has been redefined. It retries until it succeeds,
// because another attempt to run the shovel could move more messages.
func (s *shovel) deleteParameter(ctx context.Context) error {
	cluster := s.front.Core().Cluster()
	for {
		err := front.AwaitUpdate(ctx, cluster, func(tx *front.Tx) error {
			changes := transfer.Remove(s.parameter)
			if stored, _ := tx.Get(changes[0].Key); bytes.Equal(stored.Value, s.parameter.Value) {
				tx.Apply(changes...)
			}
			return nil
		})
		if err == nil {
			return nil
		}
		if ctxtime.Sleep(ctx, time.Second) != nil {
			return ctx.Err()
		}
	}
}
