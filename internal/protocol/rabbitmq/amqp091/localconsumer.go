package amqp091

import (
	"context"
	"errors"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/wire"
)

const (
	// localBatch is the most messages that Receive returns. The prefetch count leaves room for two
	// unacknowledged batches while a third is in transit.
	localBatch    = 2048
	localPrefetch = 3 * localBatch

	localIdleWait = 200 * time.Millisecond // for the first message of a batch
	localLinger   = time.Millisecond       // for each further one
	localTag      = "trine-consume"
)

// LocalConsumer consumes a limited number of messages on a LocalConn. It never takes more than that number from the
// queue, because requeuing the surplus would mark it as redelivered and count toward its delivery limit.
type LocalConsumer struct {
	Max   int // the number of messages to consume
	Ready int // the queue's ready messages at the last Sync

	conn     *LocalConn
	queue    string
	pending  []LocalMessage // delivered, but not yet returned by Receive
	bytes    int            // in pending
	returned int
	acked    int
	closed   bool // the broker has closed the channel or the connection
}

// Consume starts a consumer for at most limit messages. With drain, the number of ready messages is another limit.
func (d *LocalConn) Consume(ctx context.Context, queue string, limit int, drain bool) (*LocalConsumer, error) {
	c := &LocalConsumer{Max: limit, conn: d, queue: queue}
	if err := c.Sync(ctx); err != nil {
		return nil, err
	}
	if drain {
		c.Max = min(limit, c.Ready)
	}
	if c.Max == 0 {
		return c, nil
	}
	d.wire.Lock()
	d.c.(*conn).clientCancel = true
	d.wire.Unlock()
	if _, err := d.Call(ctx, &wire.BasicQos{PrefetchCount: uint16(min(c.Max, localPrefetch))}); err != nil {
		return nil, err
	}
	_, err := d.Call(ctx, &wire.BasicConsume{Queue: queue, Tag: localTag})
	return c, err
}

// Ack acknowledges the n oldest messages that Receive has returned. Call Sync to wait for the result.
func (c *LocalConsumer) Ack(n int) error {
	if n < 0 || n > c.returned-c.acked {
		return core.Fail("acknowledge", core.Invalid, "cannot acknowledge %d of %d unacknowledged messages", n, c.returned-c.acked)
	}
	if n == 0 {
		return nil
	}
	c.acked += n
	var frames []byte
	switch left := c.Max - c.acked; {
	case left == 0:
		frames = wire.AppendMethod(nil, 1, &wire.BasicCancel{Tag: localTag, NoWait: true})
	case left < localPrefetch: // only the channel's limit applies to a running consumer
		frames = wire.AppendMethod(nil, 1, &wire.BasicQos{PrefetchCount: uint16(left), Global: true})
	}
	ack := wire.AppendMethod(nil, 1, &wire.BasicAck{DeliveryTag: uint64(c.acked), Multiple: true})
	c.conn.wire.Feed(c.conn.c, append(frames, ack...))
	return nil
}

// Release stops the consumer, and requeues its unacknowledged messages without counting a delivery attempt, so that
// the delivery limit does not drop them. Unlike closing the connection, it also covers deliveries in transit.
func (c *LocalConsumer) Release(ctx context.Context) {
	if c.acked == c.Max || c.closed {
		return
	}
	d, conn := c.conn, c.conn.c.(*conn)
	d.wire.Feed(conn, wire.AppendMethod(nil, 1, &wire.BasicCancel{Tag: localTag, NoWait: true}))
	if _ = c.Sync(ctx); c.closed { // Sync waits for the deliveries in transit
		return
	}
	d.releaseUnacked()
	_ = c.Sync(ctx) // if it fails, the messages return later
}

// Sync waits until the queue has processed the acknowledgments, and updates Ready.
func (c *LocalConsumer) Sync(ctx context.Context) error {
	c.conn.wire.Feed(c.conn.c, wire.AppendMethod(nil, 1, &wire.QueueDeclare{Queue: c.queue, Passive: true}))
	for {
		m, err := c.next(ctx)
		if err != nil {
			return err
		}
		if ok, is := m.(*wire.QueueDeclareOk); is {
			c.Ready = int(ok.Messages)
			return nil
		}
	}
}

// Receive waits briefly and returns the next messages, until they reach bytesMax. If there are none, Ready is up to date.
func (c *LocalConsumer) Receive(ctx context.Context, bytesMax int) ([]LocalMessage, error) {
	for len(c.pending) < min(localBatch, c.Max-c.returned) && c.bytes < bytesMax {
		err := c.poll(ctx)
		if errors.Is(err, context.DeadlineExceeded) {
			break
		}
		if err != nil {
			return nil, err
		}
	}
	if len(c.pending) == 0 {
		if err := c.Sync(ctx); err != nil {
			return nil, err
		}
	}
	n, bytes := 0, 0
	for ; n < min(len(c.pending), localBatch) && bytes < bytesMax; n++ {
		bytes += len(c.pending[n].Body) + len(c.pending[n].Properties)
	}
	batch := c.pending[:n]
	c.pending, c.bytes, c.returned = append([]LocalMessage(nil), c.pending[n:]...), c.bytes-bytes, c.returned+n
	return batch, nil
}

// poll handles one method from the broker, or returns context.DeadlineExceeded if none arrives in time.
func (c *LocalConsumer) poll(ctx context.Context) error {
	if replies := c.conn.replies; len(replies) == 0 || !replies[0].whole() {
		wait := localLinger
		if len(c.pending) == 0 {
			wait = localIdleWait
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, wait)
		defer cancel()
	}
	_, err := c.next(ctx)
	return err
}

// next returns the next method from the broker. It adds a delivery to the pending messages.
func (c *LocalConsumer) next(ctx context.Context) (wire.Method, error) {
	r, err := c.conn.await(ctx, nil)
	if err != nil {
		c.closed = c.closed || errors.As(err, new(*wire.Error))
		return nil, err
	}
	switch m := r.method.(type) {
	case *wire.BasicDeliver:
		c.pending = append(c.pending, LocalMessage{Exchange: string(m.Exchange), Key: string(m.RoutingKey),
			Redelivered: m.Redelivered, Properties: r.props, Body: r.body})
		c.bytes += len(r.body) + len(r.props)
	case *wire.BasicCancel:
		return nil, &core.Error{Op: "consume from queue", Name: c.queue, Kind: core.Unavailable,
			Detail: "the queue was deleted or is unavailable"}
	}
	return r.method, nil
}
