package management

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/bulk"
)

// Bulk implements bulk.Protocol and bulk.Subscriber with local connections.
type Bulk struct{ Front *amqp091.Front }

func (b Bulk) open(by bulk.Caller, t *bulk.Target) *amqp091.LocalConn {
	return amqp091.OpenLocal(b.Front, by.Principal, t.VHost, by.Client)
}

// Present shows a record as AMQP's consumers receive it.
func (Bulk) Present(t *bulk.Target, h *record.Header, r *core.Record, m *bulk.Message, a *bulk.Attributes) {
	stored := message.In(h, r, t.Name)
	present(&amqp091.LocalMessage{Exchange: string(stored.Exchange), Key: string(stored.Key), Properties: stored.Props, Body: stored.Body}, t, m, a)
	m.Time = r.Stamp
}

// Reschedule implements bulk.Rescheduler. It gives a message of a delayed exchange the rest of its delay.
func (Bulk) Reschedule(stream *core.Stream, r *core.Record, now core.Stamp, a *bulk.Attributes) {
	if _, _, delayed := topology.DelayedFrom(stream); delayed {
		bulk.Set(&a.Headers, "x-delay", any(max(r.Expires-now, 0)))
		delete(a.HeaderTypes, "x-delay")
	}
}

// Produce publishes the messages before the first invalid one, with publisher confirms.
func (b Bulk) Produce(ctx context.Context, by bulk.Caller, t *bulk.Target, messages []bulk.Message, results *bulk.Results) {
	conn := b.open(by, t)
	defer conn.Close()
	defer conn.AwaitRate(ctx)
	exchange := ""
	if t.Kind == bulk.Exchange {
		exchange = t.Name
	} else {
		conn.IgnoreCC() // a replayed message must not reach the queues of its first publication again
	}
	if len(t.Name) > wire.ShortMax {
		results.Fail(0, fmt.Errorf("the %s name exceeds %d bytes", t.Kind, wire.ShortMax))
		return
	}
	group, first := make([]amqp091.LocalMessage, 0, len(messages)), 0
	flush := func() bool {
		ok := len(group) == 0 || conn.PublishAll(ctx, exchange, group, first, results)
		first, group = first+len(group), group[:0]
		return ok
	}
	encoder := publishEncoder{target: t, conn: conn}
	for i := range messages {
		m, err := encoder.encode(&messages[i])
		if err != nil {
			results.Fail(i, err)
			break
		}
		// A refusal closes the channel, which hides the outcomes of the messages that were sent with the refused one.
		alone := encoder.fields.Flags&wire.HasUserID != 0 && string(encoder.fields.UserID) != by.Principal.User
		if alone && !flush() {
			return
		}
		if group = append(group, m); alone && !flush() {
			return
		}
	}
	flush()
}

// Subscribe starts a consumer, or with o.Get prepares to get messages.
func (b Bulk) Subscribe(ctx context.Context, by bulk.Caller, t *bulk.Target, o bulk.SubscribeOptions) (bulk.Subscription, error) {
	conn := b.open(by, t)
	if o.Get {
		return &getSubscription{conn: conn, queue: t.Name, max: min(o.Max, getMax)}, nil
	}
	consumer, err := conn.Consume(ctx, t.Name, o.Max, o.Drain)
	if err != nil {
		conn.Close()
		return nil, consumerError(err)
	}
	return &subscription{conn: conn, consumer: consumer, target: t, attributes: o.Attributes}, nil
}

// consumerError marks the error about a queue whose node is down as temporary. AMQP reports it as not found.
func consumerError(err error) error {
	var e *wire.Error
	if errors.As(err, &e) && e.Code == wire.NotFound { // a deleted queue fails the next lookup instead
		return &core.Error{Op: "access queue", Kind: core.Unavailable, Detail: e.Text}
	}
	return said(err)
}

type subscription struct {
	conn       *amqp091.LocalConn
	consumer   *amqp091.LocalConsumer
	target     *bulk.Target
	attributes bool
	sent       atomic.Uint64 // bytes
}

// releaseTimeout limits how long a subscription that ends waits for its queue.
const releaseTimeout = 2 * time.Second

func (s *subscription) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), releaseTimeout)
	defer cancel()
	s.consumer.Release(ctx)
	s.conn.Close()
}

func (s *subscription) Client() socket.Client {
	client := s.conn.Client()
	client.Software, client.Sent = "trine consume", s.sent.Load()
	return client
}

func (s *subscription) Step(ctx context.Context, step bulk.Step, b *bulk.Batch) (bulk.Delivered, error) {
	var received []amqp091.LocalMessage
	err := s.consumer.Ack(step.Ack)
	if err == nil && step.Receive {
		received, err = s.consumer.Receive(ctx, b.Limit())
	} else if err == nil {
		err = s.consumer.Sync(ctx)
	}
	for i := 0; i < len(received) && err == nil; i++ {
		m := bulk.Message{Partition: -1, Offset: -1, Time: -1}
		if s.attributes {
			var a bulk.Attributes
			present(&received[i], s.target, &m, &a)
			m.Attributes, err = a.Encode()
		} else {
			present(&received[i], s.target, &m, nil)
		}
		b.Add(&m)
	}
	s.sent.Add(uint64(len(b.Data)))
	return bulk.Delivered{Max: s.consumer.Max, Ready: s.consumer.Ready}, consumerError(err)
}
