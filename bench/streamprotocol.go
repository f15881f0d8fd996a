package main

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"

	streamamqp "github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/message"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"
)

// The batch and the window are the defaults of RabbitMQ's Java stream client.
const (
	streamBatch    = 100       // messages in one frame
	streamWindow   = 10_000    // published and not confirmed
	streamReplayed = 1_000_000 // messages that streamReplay reads repeatedly
	streamBacklog  = 3_000_000 // messages that streamFirstRead reads once
)

// streamClient uses one new stream through RabbitMQ's stream protocol.
type streamClient struct {
	env  *stream.Environment
	name string
}

// newStreamClient creates a stream. Its connections are closed when l ends.
func newStreamClient(c *cluster, l *load) (*streamClient, error) {
	host, _, err := net.SplitHostPort(c.amqp[0])
	if err != nil {
		return nil, err
	}
	// The client's default socket buffers of 8 KiB are smaller than a batch, which stalls TCP.
	options := stream.NewEnvironmentOptions().SetHost(host).SetReadBuffer(1 << 20).SetWriteBuffer(1 << 20)
	env, err := stream.NewEnvironment(options)
	if err != nil {
		return nil, err
	}
	s := &streamClient{env: env, name: fresh("stream")}
	l.close = func() { env.Close() }
	return s, env.DeclareStream(s.name, stream.NewStreamOptions())
}

// publish sends batches until ctx ends, or until limit messages are confirmed if limit is positive.
func (s *streamClient) publish(ctx context.Context, confirmed *atomic.Int64, limit int64) error {
	producer, err := s.env.NewProducer(s.name, nil)
	if err != nil {
		return err
	}
	confirms := producer.NotifyPublishConfirmation()
	results := make(chan error, streamWindow/streamBatch) // one for each batch
	go func() {                                           // ends when the producer closes
		var failure error
		for statuses := range confirms {
			for _, status := range statuses {
				if !status.IsConfirmed() {
					failure = fmt.Errorf("message was not confirmed: %w", status.GetError())
				}
				if confirmed.Add(1)%streamBatch == 0 {
					results <- failure
				}
			}
		}
	}()
	body, batch := make([]byte, amqpBytes), make([]message.StreamMessage, streamBatch)
	for sent, pending := int64(0), 0; limit == 0 || sent < limit || pending > 0; {
		if pending < cap(results) && (limit == 0 || sent < limit) {
			for i := range batch {
				batch[i] = streamamqp.NewMessage(body)
			}
			if err := producer.BatchSend(batch); err != nil {
				return err
			}
			sent, pending = sent+streamBatch, pending+1
			continue
		}
		select {
		case err := <-results:
			if pending--; err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// consume calls received for each message, starting with the first one in the stream.
func (s *streamClient) consume(received func(*streamamqp.Message)) (*stream.Consumer, error) {
	options := stream.NewConsumerOptions().SetOffset(stream.OffsetSpecification{}.First())
	return s.env.NewConsumer(s.name, func(_ stream.ConsumerContext, m *streamamqp.Message) { received(m) }, options)
}

// streamLoad returns a load with one publisher. With a consumer, a message counts when it is received. Otherwise it
// counts when it is confirmed.
func streamLoad(withConsumer bool) func(context.Context, *cluster) (*load, error) {
	return func(setup context.Context, c *cluster) (*load, error) {
		l, ctx := newLoad(context.WithoutCancel(setup))
		s, err := newStreamClient(c, l)
		confirmed := &l.done
		if err == nil && withConsumer {
			confirmed = new(atomic.Int64)
			_, err = s.consume(func(*streamamqp.Message) { l.done.Add(1) })
		}
		if err != nil {
			l.end()
			return nil, err
		}
		l.wait.Go(func() {
			if err := s.publish(ctx, confirmed, 0); ctx.Err() == nil {
				l.fail(err)
			}
		})
		return l, nil
	}
}

// fillStream creates a stream with that many messages. Its connections are closed when l ends.
func fillStream(ctx context.Context, c *cluster, l *load, messages int64) (*streamClient, error) {
	s, err := newStreamClient(c, l)
	if err == nil {
		err = s.publish(ctx, new(atomic.Int64), messages)
	}
	if err != nil {
		l.end()
		return nil, err
	}
	syscall.Sync() // so that the writes are not counted as part of reading
	return s, nil
}

// readAll consumes a stream that has that many messages from start to end, and counts them in l.
func (s *streamClient) readAll(ctx context.Context, l *load, messages int64) error {
	finished := make(chan struct{})
	consumer, err := s.consume(func(*streamamqp.Message) {
		if l.done.Add(1)%messages == 0 {
			close(finished)
		}
	})
	if err != nil {
		return err
	}
	select {
	case <-finished:
		return consumer.Close()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// streamReplay is a load with one consumer that reads a stream from start to end repeatedly.
func streamReplay(setup context.Context, c *cluster) (*load, error) {
	l, ctx := newLoad(context.WithoutCancel(setup))
	s, err := fillStream(setup, c, l, streamReplayed)
	if err != nil {
		return nil, err
	}
	l.repeat(ctx, func(ctx context.Context) error { return s.readAll(ctx, l, streamReplayed) })
	return l, nil
}

// streamFirstRead is a load with one consumer that reads a backlog that no consumer has read before.
func streamFirstRead(setup context.Context, c *cluster) (*load, error) {
	l, _ := newLoad(setup)
	s, err := fillStream(setup, c, l, streamBacklog)
	if err != nil {
		return nil, err
	}
	l.once = func(ctx context.Context) error { return s.readAll(ctx, l, streamBacklog) }
	return l, nil
}
