package drill

import (
	"context"
	"fmt"
	"time"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/twmb/franz-go/pkg/kgo"
)

// fetchMaxWait is the default of Kafka's Java consumer. With requestMax, a fetch times out after 1.5 s.
const fetchMaxWait = 500 * time.Millisecond

// startConsumer starts a consumer group that reads during the load, and waits until it has joined.
// If possible, its coordinator is the node that will be broken.
func (k *kafkaLoad) startConsumer(ctx context.Context) error {
	group, err := k.at(ctx, k.topic, 0, k.p.target)
	if err != nil {
		return err
	}
	opts := append(k.options(), kgo.ConsumerGroup(group), kgo.ConsumeTopics(k.topic),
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
	polling, stop := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for polling.Err() == nil {
			c.PollFetches(polling).EachRecord(func(r *kgo.Record) { k.p.ledger.Came(liveConsumer, r.Value) })
		}
	}()
	k.stopConsumer = func() {
		stop()
		<-stopped
		c.Close()
	}
	return nil
}

// groupTimeouts returns the options for plan.groupTimeout.
func (k *kafkaLoad) groupTimeouts() []kgo.Opt {
	if k.p.groupTimeout == 0 {
		return nil
	}
	return []kgo.Opt{kgo.SessionTimeout(k.p.groupTimeout), kgo.RebalanceTimeout(k.p.groupTimeout), kgo.HeartbeatInterval(time.Second)}
}

// subscribe starts a push consumer that passes the topic's messages to handle, from the first one on.
func (r *rocketLoad) subscribe(group string, handle func(*primitive.MessageExt), opts ...consumer.Option) (rocketmq.PushConsumer, error) {
	c, err := rocketmq.NewPushConsumer(append(opts, consumer.WithNameServer(r.servers()), consumer.WithGroupName(group),
		consumer.WithInstance(group), consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset))...)
	if err != nil {
		return nil, err
	}
	err = c.Subscribe(r.topic, consumer.MessageSelector{},
		func(_ context.Context, ms ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			for _, m := range ms {
				handle(m)
			}
			return consumer.ConsumeSuccess, nil
		})
	if err != nil {
		return nil, err
	}
	return c, c.Start()
}

// startConsumer starts a push consumer that reads during the load, and waits for its first message.
func (r *rocketLoad) startConsumer(ctx context.Context) error {
	waiting, received := context.WithCancel(ctx)
	defer received()
	c, err := r.subscribe("live"+r.p.id, func(m *primitive.MessageExt) {
		received()
		r.p.ledger.Came(liveConsumer, m.Body)
	})
	if err != nil {
		return err
	}
	r.consumer = c
	if <-waiting.Done(); ctx.Err() != nil {
		return fmt.Errorf("wait for the consumer's first message: %w", ctx.Err())
	}
	return nil
}
