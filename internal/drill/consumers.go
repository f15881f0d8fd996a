package drill

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/rocketclient"
)

// fetchMaxWait is the default of Kafka's Java consumer. With requestMax, a fetch times out after 1.5 s.
const fetchMaxWait = 500 * time.Millisecond

// startConsumer starts a consumer group that reads during the load, and waits until it has joined.
func (k *kafkaLoad) startConsumer(ctx context.Context) error {
	group, err := k.at(ctx, k.topic, 0, cmp.Or(k.p.coordinator, k.p.target))
	if err != nil {
		return err
	}
	opts := append(k.options(), kgo.ConsumerGroup(group), kgo.ConsumeTopics(append(k.sideTopics, k.topic)...),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if !k.defaults { // with the drill's short backoff, the default of 20 retries would last only 400 ms
		opts = append(opts, kgo.FetchMaxWait(fetchMaxWait), kgo.RequestRetries(int(answerMax/backOffMax)))
	}
	c, err := kgo.NewClient(append(opts, k.groupTimeouts()...)...)
	if err != nil {
		return err
	}
	for c.PollFetches(ctx).NumRecords() == 0 { // the producer's first record
		if ctx.Err() != nil {
			c.Close()
			return fmt.Errorf("join group %q: %w", group, ctx.Err())
		}
	}
	k.onClose(c.Close)
	k.onClose(pollRecords(c, func(r *kgo.Record) { k.p.ledger.Came(liveConsumer, r.Value) }))
	return nil
}

// pollRecords passes a client's records to handle until stop is called.
func pollRecords(c *kgo.Client, handle func(*kgo.Record)) (stop func()) {
	return background(func(ctx context.Context) {
		for ctx.Err() == nil {
			c.PollFetches(ctx).EachRecord(handle)
		}
	})
}

// groupTimeouts returns the options for plan.groupTimeout.
func (k *kafkaLoad) groupTimeouts() []kgo.Opt {
	if k.p.groupTimeout == 0 {
		return nil
	}
	return []kgo.Opt{kgo.SessionTimeout(k.p.groupTimeout), kgo.RebalanceTimeout(k.p.groupTimeout), kgo.HeartbeatInterval(time.Second)}
}

// startConsumer starts a consumer that reads during the load, and waits for its first message.
func (r *rocketLoad) startConsumer(ctx context.Context) error {
	waiting, received := context.WithCancel(ctx)
	defer received()
	config := rocketclient.ConsumerConfig{Config: r.config("live" + r.p.id)}
	stop, err := r.library().subscribe(config, func(m rocketclient.Message) {
		received()
		r.p.ledger.Came(liveConsumer, m.Body)
	})
	if err != nil {
		return err
	}
	r.stopConsumer = stop
	if <-waiting.Done(); ctx.Err() != nil {
		return fmt.Errorf("wait for the consumer's first message: %w", ctx.Err())
	}
	return nil
}
