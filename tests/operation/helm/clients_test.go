//go:build full && linux

package helm

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"trine/tests/support/nodes"
)

// client writes numbered messages with one protocol, and reads them back.
type client struct {
	name  string
	write func(ctx context.Context, body string) error // returns nil once the message is acknowledged
	read  func(received func(body string))             // starts to deliver all messages
}

// padding makes restarted replicas take some time to catch up.
var padding = " " + strings.Repeat("x", 8<<10)

// writeInterval keeps the load far below the link rate of slowDownRestart, or replicas could never catch up.
const writeInterval = 40 * time.Millisecond

// underLoad calls change while the clients write. Every write must succeed, and every message must be readable afterwards.
func underLoad(t *testing.T, clients []client, change func()) {
	t.Helper()
	running, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	written := make([]int, len(clients))
	for i, c := range clients {
		writers.Go(func() {
			for ; sleep(running, writeInterval); written[i]++ {
				ctx, cancel := context.WithTimeout(context.Background(), patience)
				err := c.write(ctx, fmt.Sprint(written[i], padding))
				if cancel(); err != nil {
					t.Errorf("%s: write %d failed at %s: %v", c.name, written[i], time.Now().UTC().Format(time.StampMilli), err)
					return
				}
			}
		})
	}
	func() {
		defer writers.Wait()
		defer stop()
		change()
	}()
	for i, c := range clients {
		var received sync.Map
		c.read(func(body string) { received.Store(strings.TrimSuffix(body, padding), true) })
		await(t, "the messages of "+c.name, func() error {
			for n := range max(written[i], 1) {
				if _, ok := received.Load(fmt.Sprint(n)); !ok {
					return fmt.Errorf("message %d of %d is missing", n, written[i])
				}
			}
			return nil
		})
		t.Logf("%s: wrote and read %d messages", c.name, written[i])
	}
}

// amqpClient uses a quorum queue. Like any AMQP application, it reconnects and publishes again when its own node stops.
func amqpClient(t *testing.T, url, queue string, secure *tls.Config) client {
	var conn *amqp.Connection
	var channel *amqp.Channel
	connect := func() (err error) {
		if conn != nil && !conn.IsClosed() {
			return nil
		}
		if conn, err = amqp.DialTLS(url, secure); err != nil {
			conn = nil
			return err
		}
		if channel, err = conn.Channel(); err != nil {
			return err
		}
		return channel.Confirm(false)
	}
	check(t, connect())
	t.Cleanup(func() {
		if conn != nil {
			conn.Close()
		}
	})
	_, err := channel.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
	check(t, err)
	publish := func(ctx context.Context, body string) error {
		confirmation, err := channel.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(body)})
		if err != nil {
			return err
		}
		if acked, err := confirmation.WaitContext(ctx); err != nil || acked {
			return err
		}
		return errors.New("basic.nack")
	}
	write := func(ctx context.Context, body string) (err error) {
		for range 5 {
			if err = connect(); err == nil {
				err = publish(ctx, body)
			}
			// The library reports unconfirmed messages as rejected just before it notices that the connection has closed.
			if err == nil || sleep(ctx, 100*time.Millisecond) && conn != nil && !conn.IsClosed() {
				break
			}
		}
		return err
	}
	return client{"AMQP", write, func(received func(string)) {
		check(t, connect())
		deliveries, err := channel.Consume(queue, "", true, false, false, false, nil)
		check(t, err)
		go func() {
			for d := range deliveries {
				received(string(d.Body))
			}
		}()
	}}
}

// refusalLog records responses that report too few replicas. franz-go retries them, and reveals them only in its debug log.
type refusalLog struct{ last atomic.Pointer[string] }

func (*refusalLog) Level() kgo.LogLevel { return kgo.LogLevelDebug }

func (l *refusalLog) Log(_ kgo.LogLevel, _ string, attributes ...any) {
	if text := fmt.Sprint(attributes...); strings.Contains(text, kerr.NotEnoughReplicas.Message) {
		l.last.Store(&text)
	}
}

// kafkaClient writes to all partitions of a topic with acks=all.
func kafkaClient(t *testing.T, address, password, topic string, secure *tls.Config) client {
	refusals := &refusalLog{}
	c, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.DialTLSConfig(secure), kgo.SASL(plain.Auth{User: "admin", Pass: password}.AsMechanism()),
		kgo.WithLogger(refusals), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(0), kgo.MetadataMinAge(20*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))
	check(t, err)
	t.Cleanup(c.Close)
	write := func(ctx context.Context, body string) error {
		err := c.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(body)}).FirstErr()
		if refusal := refusals.last.Load(); refusal != nil {
			return errors.New(*refusal)
		}
		return err
	}
	return client{"Kafka", write, func(received func(string)) {
		c.AddConsumeTopics(topic)
		go func() {
			for t.Context().Err() == nil {
				c.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) { received(string(r.Value)) })
			}
		}()
	}}
}

// writeBacklog writes 12 MiB to a topic's first partition. That is more than a leader keeps in memory, so a replica
// that misses it fetches it in small pieces, which do not delay its node's startup.
func writeBacklog(ctx context.Context, password, topic string) error {
	c, err := kgo.NewClient(kgo.SeedBrokers(service+":9092"), kgo.SASL(plain.Auth{User: "admin", Pass: password}.AsMechanism()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MetadataMinAge(20*time.Millisecond), kgo.RecordDeliveryTimeout(patience))
	if err != nil {
		return err
	}
	defer c.Close()
	records := make([]*kgo.Record, 24)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Value: make([]byte, 512<<10)}
	}
	return c.ProduceSync(ctx, records...).FirstErr()
}

// rocketClient uses the Go client with its default retries. That client supports neither TLS nor NameServer host names.
func rocketClient(t *testing.T, password, topic string) client {
	cluster := &nodes.Cluster{Hosts: []string{podIP(1), podIP(2), podIP(3)}}
	login := primitive.Credentials{AccessKey: "admin", SecretKey: password}
	p := cluster.RocketProducer(t, topic, producer.WithCredentials(login), producer.WithSendMsgTimeout(30*time.Second))
	write := func(ctx context.Context, body string) error {
		result, err := p.SendSync(ctx, primitive.NewMessage(topic, []byte(body)))
		if err == nil && result.Status != primitive.SendOK {
			err = fmt.Errorf("send status %d", result.Status)
		}
		return err
	}
	return client{"RocketMQ", write, func(received func(string)) {
		cluster.RocketConsumer(t, topic, topic, consumer.MessageSelector{}, &nodes.Inbox{},
			func(_ context.Context, m *primitive.MessageExt) consumer.ConsumeResult {
				received(string(m.Body))
				return consumer.ConsumeSuccess
			}, consumer.WithCredentials(login))
	}}
}
