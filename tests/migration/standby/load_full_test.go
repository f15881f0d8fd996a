//go:build full

package standby

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

const sendInterval = 30 * time.Millisecond

// ledger records the messages of one protocol.
type ledger struct {
	mu        sync.Mutex
	confirmed []string
	received  map[string]bool
}

func (l *ledger) receive(body []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.received[string(body)] = true
}

// snapshot returns the messages that have been confirmed so far.
func (l *ledger) snapshot() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.confirmed)
}

func (l *ledger) missing(want []string) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(want), func(body string) bool { return l.received[body] })
}

// load runs a producer and a consumer of each protocol. They know the nodes of both sites, and nothing else.
type load struct {
	ctx     context.Context
	stop    func() // waits for the producers
	running sync.WaitGroup
	ledgers map[string]*ledger // by the name of the queue or topic
	both    *nodes.Cluster
}

func startLoad(t *testing.T, primary, standby *site.Site) *load {
	l := &load{ledgers: map[string]*ledger{}, both: &nodes.Cluster{Hosts: slices.Concat(standby.Hosts, primary.Hosts)}}
	ctx, cancel := context.WithCancel(t.Context())
	l.ctx, l.stop = ctx, func() { cancel(); l.running.Wait() }
	for _, name := range []string{"kafka", "amqp", "rocketmq"} {
		l.ledgers[name] = &ledger{received: map[string]bool{}}
	}
	primary.Run(t, "topic", "create", "kafka", "--partitions", "3", "--replicas", fmt.Sprint(len(primary.Hosts)))
	primary.Run(t, "queue", "create", "amqp", "--type", "quorum")
	primary.Run(t, "topic", "create", "rocketmq", "--protocol", "rocketmq", "--queues", "2")
	l.startKafka(t)
	l.startAMQP()
	l.startRocketMQ(t)
	t.Cleanup(l.stop)
	return l
}

// produce sends numbered messages until the load stops.
func (l *load) produce(name string, send func(body []byte) error) {
	ledger := l.ledgers[name]
	l.running.Go(func() {
		for n := 0; l.ctx.Err() == nil; n++ {
			body := fmt.Sprint(n)
			if err := send([]byte(body)); err == nil {
				ledger.mu.Lock()
				ledger.confirmed = append(ledger.confirmed, body)
				ledger.mu.Unlock()
			}
			time.Sleep(sendInterval)
		}
	})
}

// awaitProgress waits until each protocol has confirmed new messages, and its consumer has received all so far.
func (l *load) awaitProgress(t *testing.T) {
	t.Helper()
	began := time.Now()
	for name, ledger := range l.ledgers {
		before := len(ledger.snapshot())
		var want []string
		site.Eventually(t, func() error {
			if len(want) < before+10 {
				want = ledger.snapshot()
				return fmt.Errorf("%s: the producer makes no progress", name)
			}
			if missing := ledger.missing(want); len(missing) > 0 {
				return fmt.Errorf("%s: %d confirmed messages were not delivered, such as %s", name, len(missing), missing[0])
			}
			return nil
		})
		t.Logf("%s: %d messages after %v", name, len(want), time.Since(began).Round(time.Millisecond))
	}
}

func kafkaClient(t *testing.T, c *nodes.Cluster, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	var seeds []string
	for _, host := range c.Hosts {
		seeds = append(seeds, host+":9092")
	}
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(seeds...), kgo.MetadataMinAge(200*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func (l *load) startKafka(t *testing.T) {
	producer := kafkaClient(t, l.both, kgo.DefaultProduceTopic("kafka"))
	l.produce("kafka", func(body []byte) error {
		ctx, cancel := context.WithTimeout(context.Background(), site.Timeout)
		defer cancel()
		return producer.ProduceSync(ctx, &kgo.Record{Key: body, Value: body}).FirstErr()
	})
	group := kafkaClient(t, l.both, kgo.ConsumerGroup("kafka-readers"), kgo.ConsumeTopics("kafka"),
		kgo.AutoCommitInterval(200*time.Millisecond), kgo.HeartbeatInterval(300*time.Millisecond), kgo.SessionTimeout(6*time.Second))
	l.running.Go(func() {
		for l.ctx.Err() == nil {
			group.PollFetches(l.ctx).EachRecord(func(r *kgo.Record) { l.ledgers["kafka"].receive(r.Value) })
		}
	})
}

// amqpChannel connects to the first node that accepts the connection. It returns nil when the load stops.
func (l *load) amqpChannel() *amqp.Channel {
	for i := 0; l.ctx.Err() == nil; i++ {
		conn, err := amqp.DialConfig("amqp://guest:guest@"+l.both.Hosts[i%len(l.both.Hosts)], amqp.Config{Dial: amqp.DefaultDial(2 * time.Second)})
		if err != nil {
			time.Sleep(sendInterval)
			continue
		}
		context.AfterFunc(l.ctx, func() { _ = conn.Close() })
		if channel, err := conn.Channel(); err == nil && channel.Confirm(false) == nil {
			return channel
		}
	}
	return nil
}

func (l *load) startAMQP() {
	var channel *amqp.Channel
	l.produce("amqp", func(body []byte) error {
		if channel == nil || channel.IsClosed() {
			if channel = l.amqpChannel(); channel == nil {
				return l.ctx.Err()
			}
		}
		confirm, err := channel.PublishWithDeferredConfirm("", "amqp", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body})
		if err == nil && !confirm.Wait() {
			err = amqp.ErrClosed
		}
		return err
	})
	l.running.Go(func() {
		for channel := l.amqpChannel(); channel != nil; channel = l.amqpChannel() {
			deliveries, err := channel.Consume("amqp", "", false, false, false, false, nil)
			if err != nil {
				continue
			}
			for d := range deliveries {
				l.ledgers["amqp"].receive(d.Body)
				_ = d.Ack(false) // after a failure, the message is delivered again
			}
		}
	})
}

func (l *load) startRocketMQ(t *testing.T) {
	producer := l.both.RocketProducer(t, t.Name())
	l.produce("rocketmq", func(body []byte) error {
		result, err := producer.SendSync(l.ctx, primitive.NewMessage("rocketmq", body))
		if err == nil && result.Status != primitive.SendOK {
			err = fmt.Errorf("status %v", result.Status)
		}
		return err
	})
	l.both.RocketConsumer(t, "rocketmq-readers", "rocketmq", consumer.MessageSelector{}, &nodes.Inbox{},
		func(_ context.Context, m *primitive.MessageExt) consumer.ConsumeResult {
			l.ledgers["rocketmq"].receive(m.Body)
			return consumer.ConsumeSuccess
		})
}
