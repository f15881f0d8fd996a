package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/protocol/rocketmq/proxy/v2"
)

const (
	callSenders  = 64
	callBytes    = 1024
	callReceives = 4 // of a simple consumer, at a time

	// By default, the client would collect its garbage several times per second, and the p99 latency would measure that.
	callGCPercent = 2000
)

// rocketCalls measures messages that are sent, received and acknowledged one by one by clients of gRPC, in an open
// loop: how long each takes from when it was due until its consumer has it, and the broker's CPU.
func rocketCalls(kind v2.ClientType) sampler {
	return func(ctx context.Context, c *cluster, warm time.Duration) (measured, error) {
		ctx, cancel := context.WithTimeout(ctx, warm+c.o.span+90*time.Second)
		defer cancel()
		defer debug.SetGCPercent(debug.SetGCPercent(callGCPercent))
		return c.calls(ctx, kind, warm)
	}
}

// calling is such a loop under way. Messages are numbered, and the number says when each was due.
type calling struct {
	in, out  *sdk
	group    string
	clk      clock
	skip     int64         // the first number that counts
	came     []atomic.Bool // from skip on
	left     atomic.Int64  // of these, not acknowledged yet
	due      chan int64
	over     chan struct{} // closed when none is left
	consumed delays
	failed   load // its first error
}

func (c *cluster) calls(ctx context.Context, kind v2.ClientType, warm time.Duration) (m measured, err error) {
	t, err := rocketTopic(ctx, c)
	if err != nil {
		return m, err
	}
	p := &calling{group: fresh("group"), over: make(chan struct{})}
	if p.in, err = produce(ctx, c, t.name); err != nil {
		return m, err
	}
	defer p.in.close()
	if p.out, err = consume(ctx, c, t.name, p.group, kind); err != nil {
		return m, err
	}
	receivers, err := p.receivers(ctx, kind)
	var ends sync.WaitGroup
	defer ends.Wait()
	defer p.out.close()
	if err != nil {
		return m, err
	}
	p.skip = int64(warm.Seconds() * rocketPace)
	total := p.skip + int64(c.o.span.Seconds()*rocketPace)
	p.came, p.due = make([]atomic.Bool, total-p.skip), make(chan int64, total)
	p.left.Store(total - p.skip)
	pids := c.pids()
	p.clk = clockOf(rocketPace)
	for _, from := range receivers {
		ends.Go(func() { p.receive(from, kind == v2.ClientType_PUSH_CONSUMER) }) // until p.out is closed
	}
	var used *spent
	for range callSenders {
		ends.Go(p.send) // until all were sent
	}
	var profiled func()
	var measuring sync.WaitGroup
	measuring.Go(func() { // reading /proc takes milliseconds, and must not delay the messages that are due meanwhile
		p.clk.await(ctx, p.skip)
		used, profiled = spending(pids), c.profiles(c.o.span)
	})
	for n := int64(0); n < total && p.clk.await(ctx, n); n++ {
		p.due <- n
	}
	close(p.due)
	measuring.Wait()
	select {
	case <-p.over:
	case <-ctx.Done():
	case <-time.After(30 * time.Second):
	}
	profiled()
	if left := p.left.Load(); left > 0 {
		return m, errors.Join(fmt.Errorf("%d of %d messages were not received", left, total), p.failed.err())
	}
	used.until(&m, total-p.skip)
	q := p.consumed.at(0.5, 0.99)
	m.P50, m.P99, m.Most = ms(q[0]), ms(q[1]), ms(q[2])
	return m, p.failed.err()
}

// receivers returns from where a consumer receives, as the broker tells it.
func (p *calling) receivers(ctx context.Context, kind v2.ClientType) (qs []*v2.MessageQueue, err error) {
	for pause(ctx, 0) == nil {
		call, cancel := p.out.call(sdkTimeout)
		defer cancel()
		if kind != v2.ClientType_PUSH_CONSUMER {
			a, err := p.out.QueryRoute(call, &v2.QueryRouteRequest{Topic: p.out.topic, Endpoints: p.out.at})
			if err != nil || len(a.GetMessageQueues()) < callReceives {
				return nil, fmt.Errorf("query the route: %w, %v", err, a.GetStatus())
			}
			return a.MessageQueues[:callReceives], nil
		}
		a, err := p.out.QueryAssignment(call, &v2.QueryAssignmentRequest{Topic: p.out.topic, Endpoints: p.out.at,
			Group: &v2.Resource{Name: p.group}})
		if err != nil {
			return nil, fmt.Errorf("query the assignment: %w", err)
		}
		for _, one := range a.GetAssignments() {
			qs = append(qs, one.MessageQueue)
		}
		if len(qs) > 0 {
			return qs, nil
		}
		_ = pause(ctx, 100*time.Millisecond)
	}
	return nil, ctx.Err()
}

func (p *calling) send() {
	body := make([]byte, callBytes)
	for n := range p.due {
		binary.BigEndian.PutUint64(body, uint64(n))
		if err := p.in.send(n, body); err != nil {
			p.failed.fail(fmt.Errorf("send: %w", err))
		}
	}
}

// receive takes messages and acknowledges each. A push consumer asks for more at once.
func (p *calling) receive(from *v2.MessageQueue, push bool) {
	var acks sync.WaitGroup
	defer acks.Wait()
	for p.out.ctx.Err() == nil {
		err := p.out.receive(p.group, from, push, func(m *v2.Message) {
			if len(m.Body) != callBytes {
				return // it opened the topic
			}
			n := int64(binary.BigEndian.Uint64(m.Body)) - p.skip
			counts := n >= 0 && !p.came[n].Swap(true)
			if counts {
				p.consumed.add(time.Since(p.clk.due(n + p.skip)))
			}
			acks.Go(func() { p.ack(m, counts) })
		})
		if err != nil && p.out.ctx.Err() == nil {
			p.failed.fail(fmt.Errorf("receive: %w", err))
			return
		}
		if !push {
			acks.Wait()
		}
	}
}

func (p *calling) ack(m *v2.Message, counts bool) {
	if err := p.out.ack(p.group, m); err != nil {
		if p.out.ctx.Err() == nil {
			p.failed.fail(fmt.Errorf("acknowledge: %w", err))
		}
		return
	}
	if counts && p.left.Add(-1) == 0 {
		close(p.over)
	}
}
