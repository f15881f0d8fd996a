package drill

import (
	"context"
	"errors"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"
)

// deadLetterTTL is the time to live of messages in the source queue, in milliseconds.
const deadLetterTTL = 2000

// deadLetterLoad publishes to a quorum queue whose messages are all rejected or expire. Its consumer reads them from
// the target of the dead letters, which is another quorum queue.
type deadLetterLoad struct {
	amqpLoad
	source string
}

func (d *deadLetterLoad) prepare(ctx context.Context, p *plan) error {
	d.kind, d.source = "quorum", "source-"+p.id
	d.route = func(int, int64) string { return d.source }
	if err := d.amqpLoad.prepare(ctx, p); err != nil {
		return err
	}
	err := declareQueues(p, p.at[0], amqp.Table{"x-queue-type": "quorum",
		"x-message-ttl": int32(deadLetterTTL), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": d.queue,
		"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"}, d.source)
	if err != nil {
		return err
	}
	d.onClose(background(func(ctx context.Context) { d.each(ctx, d.reject) }))
	return p.cluster.Healthy(ctx, d.wants())
}

func (d *deadLetterLoad) wants() []Want {
	return append(d.amqpLoad.wants(), Want{Part: d.source, Copies: d.p.replicas})
}

// reject rejects every message of the source queue. Its prefetch count of 1 lets a backlog expire.
func (d *deadLetterLoad) reject(ctx context.Context, ch *amqp.Channel) error {
	if err := ch.Qos(1, 0, false); err != nil {
		return fmt.Errorf("set prefetch count: %w", err)
	}
	deliveries, err := ch.Consume(d.source, "", false, false, false, false, nil)
	for err == nil {
		select {
		case <-ctx.Done():
			return nil
		case delivery, open := <-deliveries:
			if err = errors.New("consumer was canceled"); open {
				err = delivery.Reject(false)
			}
		}
	}
	return fmt.Errorf("reject: %w", err)
}
