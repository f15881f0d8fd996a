package migration

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/protocol/rabbitmq/federation"
	"trine/internal/protocol/rabbitmq/transfer"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/ctxtime"
	"trine/internal/util/uptime"
)

const (
	// The prefetch counts before and after the start of a cutover. They limit the duplicates after a failure.
	demandPrefetch = 128
	drainPrefetch  = 1000

	// The interval at which a local queue is inspected doubles from pollMin to pollBusy while its consumers are
	// busy, and to pollIdle otherwise.
	pollMin  = 5 * time.Millisecond
	pollBusy = 250 * time.Millisecond
	pollIdle = time.Second

	// holdMax is how long acknowledgments are withheld before the consumer on the source is canceled.
	holdMax = time.Second
	// expiringHoldMax is the same for a queue that expires without consumers. The link then acknowledges instead of
	// canceling, so that it reaches neither the queue's expiry nor the source's consumer timeout.
	expiringHoldMax = 30 * time.Second

	retryDelay  = 2 * time.Second
	stopTimeout = 2 * time.Second // for messages in flight
)

var errExclusiveConsumer = errors.New("waiting for the exclusive consumer on the source")

// queueMover moves the messages of one queue.
type queueMover struct {
	r    *runner
	name string
	run  *transfer.Run
	stop context.CancelFunc
	done chan struct{}

	consuming atomic.Bool
	failure   atomic.Pointer[error]
	lastSeen  atomic.Pointer[demand]
	consumers int // how many it has started on the source
}

func (r *runner) startMover(name string) *queueMover {
	q := &queueMover{r: r, name: name, run: r.Transfers.NewMigration(r.config.VHost, name, retryDelay), done: make(chan struct{})}
	var ctx context.Context
	ctx, q.stop = context.WithCancel(r.ctx)
	go func() {
		defer close(q.done)
		for ctx.Err() == nil {
			delay := pollIdle
			if !q.demand(ctx).wanted {
				q.failure.Store(nil)
			} else if err := q.move(ctx); ctx.Err() == nil {
				q.failure.Store(&err)
				delay = retryDelay
			}
			_ = ctxtime.Sleep(ctx, delay)
		}
	}()
	return q
}

// demand describes the local queue.
type demand struct {
	wanted          bool // more messages should be moved now
	hasConsumers    bool
	expires         bool // the queue is deleted when it has been unused for some time
	available       bool
	ready           int64
	messages, bytes int64 // that fit without exceeding a length limit
}

func (q *queueMover) demand(ctx context.Context) (d demand) {
	defer func() { q.lastSeen.Store(&d) }()
	local := q.r.Front.View().Queue(q.r.config.VHost, q.name)
	if local == nil || local.Stream.Queue == nil {
		return demand{}
	}
	info, err := front.Await(ctx, func(done func(core.QueueInfo, error)) { q.r.Front.Core().Queue().Inspect(local.Stream.ID, done) })
	if err != nil { // a queue without a leader has no demand
		return demand{}
	}
	limits, idleConsumer := local.Stream.Queue, federation.HasDemand(info)
	d = demand{available: true, hasConsumers: len(info.Consumers) > 0, expires: limits.IdleMs > 0, ready: info.Ready}
	d.messages, d.bytes = limits.Room(&info)
	if idleConsumer { // it takes one message at once, whatever the limits are
		d.messages = max(d.messages, 1)
		if limits.BytesMax == core.LimitNothing {
			d.messages, d.bytes = 1, math.MaxInt64
		}
	}
	d.wanted = d.messages > 0 && d.bytes > 0 && (idleConsumer || q.r.view().state.Phase != phaseFollowing)
	return d
}

// capacity implements transfer.Mover.Capacity. A full queue would drop its oldest messages, or dead-letter every retry.
func (q *queueMover) capacity(ctx context.Context) (messages, bytes int64) {
	local := q.r.Front.View().Queue(q.r.config.VHost, q.name)
	if local != nil && local.Stream.Queue != nil && local.Stream.Queue.LengthMax == 0 && local.Stream.Queue.BytesMax == 0 {
		return math.MaxInt64, math.MaxInt64
	}
	d := q.demand(ctx)
	return d.messages, d.bytes
}

// move opens the queue's channels, and moves messages until ctx ends or a channel fails.
func (q *queueMover) move(ctx context.Context) error {
	dest, releaseDest, err := q.r.local.channel(ctx)
	if err != nil {
		return fmt.Errorf("destination: %w", err)
	}
	defer releaseDest()
	source, releaseSource, err := q.r.remote.channel(ctx)
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	defer releaseSource()
	m := &transfer.Mover{Source: source, Dest: dest, AckMode: transfer.OnConfirm, RetryRefused: true, Capacity: q.capacity,
		Setup: &wire.QueueDeclare{Queue: q.name, Passive: true, NoWait: true}, Progress: make(chan struct{}, 1),
		Transform: removeDeliveryCounts,
		Mandatory: func(m *client.Message) bool { return m.Redelivered }} // see amqp091.InProcessAddr.Migrating
	q.run.Running(nil)

	// The mover outlives ctx, so that it can finish the messages in flight. Requeuing them on the source would count
	// toward a quorum queue's delivery limit.
	moveCtx, stopMove := context.WithCancel(context.WithoutCancel(ctx))
	controlCtx, stopControl := context.WithCancel(ctx)
	moved := make(chan error, 1)
	go func() {
		moved <- q.run.Move(moveCtx, m)
		stopControl()
	}()
	controlErr := q.control(controlCtx, m)
	q.finish(moveCtx, m)
	stopMove()
	moveErr := <-moved
	m.Acknowledge()
	if errors.Is(controlErr, context.Canceled) {
		return moveErr
	}
	return controlErr
}

// removeDeliveryCounts removes the headers that the source adds to a redelivery. Consumers would take them for the
// counts of the local queue, which start at 0.
func removeDeliveryCounts(m *client.Message) bool {
	if !m.Redelivered {
		return true
	}
	var fields wire.Fields
	if _, err := fields.Read(m.Properties); err == nil && len(fields.Headers) > 0 {
		fields.Headers = fields.Headers.Without("x-delivery-count", "x-acquired-count")
		m.Properties = fields.Append(nil)
	}
	return true
}

// control regulates the flow from the source. It withholds acknowledgments while the local consumers are busy, and
// cancels its consumer only after that has stopped the deliveries. A quorum queue would requeue those in transit.
func (q *queueMover) control(ctx context.Context, m *transfer.Mover) error {
	var last demand
	var ackedAt time.Time
	for interval := pollMin; ctx.Err() == nil; {
		d := q.demand(ctx)
		consuming := q.consuming.Load()
		open := d.wanted && (!consuming || d.messages >= int64(m.Prefetch)) // the source may send that many
		var err error
		switch {
		case open:
			ackedAt = uptime.Now()
			if m.Acknowledge(); !consuming && m.Source.Idle() {
				err = q.consume(ctx, m, d)
			}
		case !consuming:
			m.Acknowledge()
		case d.expires && d.hasConsumers:
			if uptime.Since(ackedAt) > expiringHoldMax {
				ackedAt = uptime.Now()
				m.Acknowledge()
			}
		case !d.hasConsumers || uptime.Since(ackedAt) > holdMax:
			err = q.cancel(ctx, m)
			m.Acknowledge()
		}
		if err != nil {
			return err
		}
		if interval = min(2*interval, pollIdle); d.hasConsumers && !open {
			interval = min(interval, pollBusy)
		}
		if d.ready < last.ready && d.ready < demandPrefetch {
			interval = pollMin
		}
		last = d
		select {
		case <-m.Progress:
			interval = pollMin / 2
		case <-time.After(interval):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

func (q *queueMover) consumerTag() string { return fmt.Sprint(q.r.consumerTagPrefix(), q.consumers) }

func (q *queueMover) consume(ctx context.Context, m *transfer.Mover, d demand) error {
	m.Prefetch = int(min(demandPrefetch, d.messages))
	if q.r.view().state.Phase != phaseFollowing && min(d.messages, d.bytes) == math.MaxInt64 {
		m.Prefetch = drainPrefetch
	}
	q.consumers++
	q.consuming.Store(true) // even if ctx ends before the reply arrives
	// With a negative priority, the link gets only messages that the source's own consumers cannot take.
	err := q.run.Consume(ctx, m, q.name, q.consumerTag(), wire.Table{}.PutInt("x-priority", -1))
	switch {
	case err == nil:
		q.failure.Store(nil)
		return nil
	case client.IsCode(err, wire.AccessRefused) && strings.Contains(err.Error(), "in exclusive use"):
		return errExclusiveConsumer
	}
	return fmt.Errorf("source: %w", err)
}

func (q *queueMover) cancel(ctx context.Context, m *transfer.Mover) error {
	if _, err := m.Source.Call(ctx, &wire.BasicCancel{Tag: q.consumerTag()}); err != nil {
		return fmt.Errorf("source: %w", err)
	}
	q.consuming.Store(false)
	return nil
}

// finish stops the deliveries from the source, and waits briefly for those that have arrived to be committed.
func (q *queueMover) finish(ctx context.Context, m *transfer.Mover) {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	if q.consuming.Load() {
		_ = q.cancel(ctx, m) // closing the channel also ends the consumer
		q.consuming.Store(false)
	}
	for !m.Source.Idle() && ctxtime.Sleep(ctx, pollMin) == nil {
	}
}

// problem returns why the mover does not work, or "". normal is set if that is an ordinary part of a migration.
func (q *queueMover) problem() (reason string, normal bool) {
	switch status, d, err := q.run.Status(), q.lastSeen.Load(), q.failure.Load(); {
	case err != nil:
		return (*err).Error(), errors.Is(*err, errExclusiveConsumer)
	case status.Reason != "":
		return status.Reason, false
	case d != nil && !d.available:
		return "the local queue is unavailable", true // the cluster's own status reports it
	case d != nil && (d.messages == 0 || d.bytes == 0):
		return "the local queue is full", true
	case status.Blocked && status.Pending > 0:
		return "the local queue is full or rejects messages", false
	}
	return "", false
}
