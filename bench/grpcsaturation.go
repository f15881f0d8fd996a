package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync/atomic"

	"trine/internal/protocol/rocketmq/proxy/v2"
)

// saturationWindow limits the messages that are sent but not yet acknowledged by the consumer. Without a limit, the
// broker would spend its time on a growing backlog of messages that the result does not count.
const saturationWindow = 1024

// saturation is a closed loop of one gRPC producer and one push consumer.
type saturation struct {
	*load
	in, out *sdk
	group   string
	window  chan struct{}
	sent    atomic.Int64
	settled []atomic.Int64 // the last message that was acknowledged, by message number modulo the length
}

// grpcSaturation sends, receives and acknowledges single messages as fast as the broker allows. A message is done when
// the broker has responded to its acknowledgment.
func grpcSaturation(setup context.Context, c *cluster) (*load, error) {
	t, err := rocketTopic(setup, c)
	if err != nil {
		return nil, err
	}
	p := &calling{group: fresh("group")}
	if p.in, err = produce(setup, c, t.name); err != nil {
		return nil, err
	}
	if p.out, err = consume(setup, c, t.name, p.group, v2.ClientType_PUSH_CONSUMER); err != nil {
		p.in.close()
		return nil, err
	}
	l, ctx := newLoad(context.WithoutCancel(setup))
	l.close = func() {
		p.in.close()
		p.out.close()
	}
	queues, err := p.receivers(setup, v2.ClientType_PUSH_CONSUMER)
	if err != nil {
		l.end()
		return nil, err
	}
	s := &saturation{load: l, in: p.in, out: p.out, group: p.group, window: make(chan struct{}, saturationWindow),
		settled: make([]atomic.Int64, 1<<20)}
	for _, from := range queues {
		l.wait.Go(func() { s.receive(ctx, from) }) // ends with l.end
	}
	for range callSenders {
		l.wait.Go(func() { s.send(ctx) }) // ends with l.end
	}
	return l, nil
}

// retryCall makes up to three attempts, because a saturated broker rejects some calls or lets them time out.
func retryCall(call func() error) (err error) {
	for range 3 {
		if err = call(); err == nil {
			break
		}
	}
	return err
}

// failed reports whether err is an error, and records it unless the load is ending.
func (s *saturation) failed(ctx context.Context, op string, err error) bool {
	if err != nil && ctx.Err() == nil {
		s.fail(fmt.Errorf("%s: %w", op, err))
	}
	return err != nil
}

func (s *saturation) send(ctx context.Context) {
	body := make([]byte, callBytes)
	for {
		select {
		case s.window <- struct{}{}:
		case <-ctx.Done():
			return
		}
		n := s.sent.Add(1)
		binary.BigEndian.PutUint64(body, uint64(n))
		if s.failed(ctx, "send", retryCall(func() error { return s.in.send(n, body) })) {
			return
		}
	}
}

func (s *saturation) receive(ctx context.Context, from *v2.MessageQueue) {
	each := func(m *v2.Message) { s.wait.Go(func() { s.ack(ctx, m) }) }
	for ctx.Err() == nil {
		if s.failed(ctx, "receive", s.out.receive(s.group, from, true, each)) {
			return
		}
	}
}

// ack acknowledges m. It counts neither redeliveries nor the message that rocketTopic sent.
func (s *saturation) ack(ctx context.Context, m *v2.Message) {
	err := retryCall(func() error { return s.out.ack(s.group, m) })
	if s.failed(ctx, "acknowledge", err) || len(m.Body) != callBytes {
		return
	}
	n := int64(binary.BigEndian.Uint64(m.Body))
	if s.settled[n%int64(len(s.settled))].Swap(n) != n {
		s.done.Add(1)
		select {
		case <-s.window:
		case <-ctx.Done():
		}
	}
}
