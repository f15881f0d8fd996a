package drill

import (
	"context"
	"errors"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"
)

// siteAMQP has two publishers, each with its own quorum queues. The first publisher's queues are consumed during the
// load. The second one's build up a backlog, which only readBack consumes.
type siteAMQP struct {
	amqpLoad
	queues    [amqpPublishers][]string
	delivered *receipts
}

func newSiteAMQP(p *plan, name string, queuesEach int) *siteAMQP {
	a := &siteAMQP{amqpLoad: amqpLoad{p: p}, delivered: newReceipts(p.ledger)}
	for publisher := range a.queues {
		for i := range queuesEach {
			a.queues[publisher] = append(a.queues[publisher], fmt.Sprintf("%s%s-%d-%d", sitePrefix, name, publisher, i))
		}
	}
	a.route = func(publisher int, seq int64) string {
		// AMQP does not report offsets. This one is correct as long as all earlier messages were confirmed.
		offset, queue := (seq-1)/int64(queuesEach), a.queues[publisher][(seq-1)%int64(queuesEach)]
		p.ledger.Place(publisher, seq, queue, offset)
		return queue
	}
	return a
}

func (a *siteAMQP) create(_ context.Context, primary *site) error {
	var errs [amqpPublishers]error
	runPublishers(func(i int) {
		errs[i] = declareQueues(a.p.only(primary), 1+i%primary.joined, amqp.Table{"x-queue-type": "quorum"}, a.queues[i]...)
	})
	return errors.Join(errs[:]...)
}

func (a *siteAMQP) connect(context.Context) error {
	a.onClose(a.startConsumer(&a.amqpLoad, a.queues[0]))
	return nil
}

// readBack returns all deliveries since the start, because a queue no longer has the messages that were consumed.
func (a *siteAMQP) readBack(from *site) (*receipts, func(), error) {
	return a.delivered, a.startConsumer(&amqpLoad{p: a.p.only(from)}, a.queues[1]), nil
}

func (a *siteAMQP) startConsumer(client *amqpLoad, queues []string) (stop func()) {
	return background(func(ctx context.Context) {
		client.each(ctx, func(ctx context.Context, ch *amqp.Channel) error { return a.consumeAll(ctx, ch, queues) })
	})
}

// consumeAll consumes until ctx ends or one of the consumers fails.
func (a *siteAMQP) consumeAll(ctx context.Context, ch *amqp.Channel, queues []string) error {
	if err := ch.Qos(amqpPrefetch, 0, false); err != nil {
		return fmt.Errorf("set prefetch count: %w", err)
	}
	session, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	for _, queue := range queues {
		// Without waiting, so that hundreds of consumers start in one round trip. An error closes the channel.
		deliveries, err := ch.Consume(queue, "", false, false, false, true, nil)
		if err != nil {
			return fmt.Errorf("consume: %w", err)
		}
		go func() { // ends when the caller closes the connection
			for d := range deliveries {
				a.delivered.add(d.Body)
				_ = d.Ack(false) // fails only if the channel is closed, which ends the loop
			}
			fail(errors.New("consumer was canceled"))
		}()
	}
	<-session.Done()
	return context.Cause(session)
}
