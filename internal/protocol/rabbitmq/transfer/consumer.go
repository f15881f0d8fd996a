package transfer

import (
	"cmp"
	"context"
	"math"
	"slices"

	"trine/internal/protocol/rabbitmq/wire"
)

// consumerTimeoutArgument overrides the source's acknowledgment timeout, after which it would requeue the messages that
// wait for the destination. That can count toward the delivery limit of a quorum queue.
const (
	consumerTimeoutArgument = "x-consumer-timeout"
	consumerTimeoutMs       = math.MaxInt32 // 24 days
)

// Consume starts a consumer on the source channel of m. It may be called while Move runs.
func (r *Run) Consume(ctx context.Context, m *Mover, queue, tag string, args wire.Table) error {
	if m.AckMode != NoAck {
		prefetch := min(int64(m.Prefetch), math.MaxUint16)
		if limit := r.w.prefetchMax.Load(); limit > 0 && (prefetch == 0 || prefetch > limit) {
			prefetch = limit
		}
		m.prefetch.Store(prefetch)
		if _, err := m.Source.Call(ctx, &wire.BasicQos{PrefetchCount: uint16(prefetch)}); err != nil {
			return err
		}
		if _, set := args.Get(consumerTimeoutArgument); !set {
			args = slices.Clip(args).PutInt(consumerTimeoutArgument, consumerTimeoutMs)
		}
	}
	_, err := m.Source.Call(ctx, &wire.BasicConsume{Queue: queue, Tag: tag, NoAck: m.AckMode == NoAck, Arguments: args})
	return err
}

// reducePrefetch lowers the prefetch count of later consumers if m has lost its source after it had to stop reading.
// The source would otherwise close every following connection too, until it discards the messages.
func (w *worker) reducePrefetch(m *Mover) {
	safe := int64(m.Source.SafePrefetch())
	if safe == 0 || m.AckMode == NoAck {
		return
	}
	// While memory is low, fewer messages fit than SafePrefetch assumes.
	limit := max(min(safe, cmp.Or(m.prefetch.Load(), math.MaxUint16)/2), 1)
	w.prefetchMax.Store(limit)
	w.s.o.Log.Warn("waiting messages exceeded memory and disk space; reducing the prefetch count", "kind", w.spec.Kind,
		"vhost", w.spec.VHost, "name", w.spec.Name, "prefetch", limit)
}
