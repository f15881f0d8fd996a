package transfer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/ctxtime"
)

const (
	drainPollInterval = 50 * time.Millisecond
	drainTag          = "trine-drain"

	// consumerPolls limits the wait for the consumer of a transfer that has just ended.
	consumerPolls = 60
)

// AwaitUnused returns the number of ready messages in a queue once it has no consumers. It fails if that takes more than
// a few seconds.
func AwaitUnused(ctx context.Context, conn *client.Conn, queue string) (messages int64, err error) {
	for range consumerPolls {
		state, err := inspect(ctx, conn, queue)
		if err != nil {
			return 0, err
		}
		if state.Consumers == 0 {
			return int64(state.Messages), nil
		}
		if err := ctxtime.Sleep(ctx, drainPollInterval); err != nil {
			return 0, err
		}
	}
	return 0, errors.New("the queue has another consumer")
}

func inspect(ctx context.Context, conn *client.Conn, queue string) (*wire.QueueDeclareOk, error) {
	reply, err := conn.Try(ctx, &wire.QueueDeclare{Queue: queue, Passive: true})
	state, _ := reply.(*wire.QueueDeclareOk)
	return state, err
}

// Drain forwards all messages of a queue that no longer receives new ones, and then deletes the queue. Move must be
// running for m, which must have no consumer.
func (r *Run) Drain(ctx context.Context, m *Mover, queue string) error {
	for {
		messages, err := AwaitUnused(ctx, m.Source.Conn, queue)
		switch {
		case client.IsCode(err, wire.NotFound):
			return nil
		case err == nil && messages == 0:
			_, err = m.Source.Conn.Try(ctx, &wire.QueueDelete{Queue: queue})
			return err
		case err == nil:
			err = r.consumeAll(ctx, m, queue)
		}
		if err != nil {
			return fmt.Errorf("drain queue %q: %w", queue, err)
		}
	}
}

// consumeAll consumes from a queue until it has no ready messages, and all that have arrived are forwarded.
func (r *Run) consumeAll(ctx context.Context, m *Mover, queue string) error {
	if err := r.Consume(ctx, m, queue, drainTag, nil); err != nil {
		return err
	}
	for empty := false; !empty; {
		state, err := inspect(ctx, m.Source.Conn, queue)
		if err != nil {
			return err
		}
		empty = state.Messages == 0 && m.Source.Idle()
		if err := ctxtime.Sleep(ctx, drainPollInterval); err != nil {
			return err
		}
	}
	if _, err := m.Source.Call(ctx, &wire.BasicCancel{Tag: drainTag}); err != nil {
		return err
	}
	for !m.Source.Idle() { // messages that were in transit
		if err := ctxtime.Sleep(ctx, drainPollInterval); err != nil {
			return err
		}
	}
	return m.Source.Err()
}

// MoveWhile runs m together with some functions, until one of them returns. It returns that result.
func (r *Run) MoveWhile(ctx context.Context, m *Mover, controls ...func(context.Context) error) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan error, 1+len(controls))
	go func() { results <- r.Move(ctx, m) }()
	for _, control := range controls {
		go func() { results <- control(ctx) }()
	}
	err = <-results
	cancel()
	for range controls {
		<-results
	}
	return err
}
