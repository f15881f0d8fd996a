package shovel

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"trine/internal/core"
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
type Shovels struct {
	Front *amqp091.Front
	Log   *slog.Logger
}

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
	runner := s.newShovel(p, d)
	if spec.Run = runner.run; runner.safeDefaults {
		spec.Version += " safe"
	}
	if runner.buffer != "" {
		spec.Resources, spec.Cleanup = runner.resources(), runner.cleanup
	}
	return spec
}

func (s Shovels) newShovel(p topology.Parameter, d *Definition) *shovel {
	runner := &shovel{Definition: d, shovels: s, front: s.Front, parameter: p,
		safeDefaults: s.Front.Core().Cluster().Version() >= core.SafeDefaultsVersion}
	if runner.safeDefaults && d.Source.exchange != nil {
		runner.buffer = runner.bufferName()
	}
	return runner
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
	shovels   Shovels
	parameter topology.Parameter

	// safeDefaults is set once every node knows dest-unroutable, and would use the buffer queue after a failover.
	safeDefaults bool
	buffer       string // the durable queue that collects the messages of the source exchange, or ""
}

func (s *shovel) run(ctx context.Context, r *transfer.Run) error {
	r.Envelopes = s.keepsFormat()
	// The source comes first, so that its exchange's messages are collected while the destination is unavailable.
	source, queue, err := s.open(ctx, r, &s.Source)
	if err == nil && queue == nil {
		queue, err = s.bindSource(ctx, source)
	}
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	m, err := s.newMover(ctx, r, source)
	if err != nil {
		return err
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
	r.Running(map[string]any{"src_uri": source.Conn.URI.String(), "dest_uri": m.Dest.Conn.URI.String()})
	err = s.move(ctx, r, m)
	if err != nil {
		return err
	}
	r.Close()
	return s.deleteParameter(ctx)
}

// newMover connects to the destination, and returns a mover from source to it.
func (s *shovel) newMover(ctx context.Context, r *transfer.Run, source *client.Channel) (*transfer.Mover, error) {
	dial := func(ctx context.Context) (*client.Channel, error) {
		ch, _, err := s.open(ctx, r, &s.Dest)
		return ch, err
	}
	dest, err := dial(ctx)
	if err != nil {
		return nil, fmt.Errorf("destination: %w", err)
	}
	m := &transfer.Mover{Source: source, Dest: dest, AckMode: s.ackMode, Prefetch: s.prefetch, RetryRefused: true, Redial: dial,
		Mandatory: s.mustBeRouted, Transform: s.transform(source.Conn.URI, dest.Conn.URI)}
	if s.Dest.queue == nil {
		m.UnroutableHint = "bind a queue, correct the shovel, or set dest-unroutable=drop to discard such messages"
	}
	return m, nil
}

// mustBeRouted reports whether the shovel keeps a message that no queue of the destination receives.
func (s *shovel) mustBeRouted(m *client.Message) bool {
	switch {
	case s.Dest.queue != nil:
		return true
	case !s.safeDefaults || s.ackMode != transfer.OnConfirm || s.unroutable == "drop":
		return false
	case s.Source.exchange != nil && s.unroutable == "": // it copies messages, like a binding between two exchanges
		return false
	}
	// A delayed-message exchange returns the messages that it has stored for later.
	var f wire.Fields
	_, _ = f.Read(m.Properties) // the client has validated them
	_, delayed := f.Headers.Get("x-delay")
	return !delayed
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
