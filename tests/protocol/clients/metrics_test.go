//go:build full

package clients

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/front/fronttest/boards"
	"trine/tests/support/nodes"
)

// scrape gives a page of a node, as Prometheus reads it.
func scrape(t *testing.T, host, path string) []byte {
	t.Helper()
	q, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+host+":15672"+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	q.SetBasicAuth("guest", "guest")
	r, err := http.DefaultClient.Do(q)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	b, err := io.ReadAll(r.Body)
	if err != nil || r.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s, %v\n%s", path, r.Status, err, b)
	}
	return b
}

// TestBoardsOfOtherBrokersFindTheirMetrics has something in use of each kind that is measured, and compares the pages of a
// node with what public boards ask for.
func TestBoardsOfOtherBrokersFindTheirMetrics(t *testing.T) {
	useQueues(t, "metered")
	useTopic(t, "metered")
	useRocketTopic(t, "metered")
	for _, c := range []struct {
		list, board, path string
		names             int
	}{
		{boards.RabbitMQ, "overview", "/metrics", 40},
		{boards.RabbitMQ, "rules", "/metrics", 3},
		{boards.RabbitMQ, "raft", "/metrics/per-object", 9},
		{boards.RabbitMQ, "queue", "/metrics/detailed?family=queue_coarse_metrics&family=queue_consumer_count", 3},
		{boards.KafkaExporter, "7589", "/metrics/kafka", 4},
		{boards.KafkaExporter, "", "/metrics/kafka", 15},
		{boards.RocketMQExporter, "10477", "/metrics/rocketmq", 51},
		{boards.RocketMQExporter, "exporter", "/metrics/rocketmq", 45},
	} {
		t.Run(strings.TrimSuffix(c.list, ".txt")+"-"+c.board, func(t *testing.T) {
			asked := boards.Read(t, c.list, c.board)
			if len(asked) != c.names {
				t.Errorf("the list has %d names, should have %d", len(asked), c.names)
			}
			// Queues may be led by any node: their metrics are where they are led.
			var missing []string
			for end := time.Now().Add(time.Minute); ; time.Sleep(time.Second) {
				missing = nil
				for _, host := range hosts {
					if m := boards.Missing(t, scrape(t, host, c.path), asked); missing == nil || len(m) < len(missing) {
						missing = append([]string{}, m...)
					}
				}
				if len(missing) == 0 || time.Now().After(end) {
					break
				}
			}
			if len(missing) > 0 {
				t.Errorf("%d of %d names are there: %s", len(asked)-len(missing), len(asked), strings.Join(missing, ", "))
			}
		})
	}
}

// useQueues has a quorum queue on each node, with a message that waits.
func useQueues(t *testing.T, name string) {
	for i, host := range hosts {
		c, err := amqp.Dial("amqp://guest:guest@" + host + ":5672")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		ch, err := c.Channel()
		if err != nil {
			t.Fatal(err)
		}
		queue := fmt.Sprint(name, "-", i)
		if _, err := ch.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-queue-type": "quorum"}); err != nil {
			t.Fatal(err)
		}
		nodes.Publish(t, ch, queue, []string{"one", "two"})
	}
}

// useTopic has a group of Kafka's that is one message behind.
func useTopic(t *testing.T, name string) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(addresses("9092", 0), ",")...), kgo.AllowAutoTopicCreation(),
		kgo.ConsumerGroup(name), kgo.ConsumeTopics(name), kgo.DisableAutoCommit(), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	if err := c.ProduceSync(ctx, &kgo.Record{Topic: name, Value: []byte("one")}, &kgo.Record{Topic: name, Value: []byte("two")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	for got := 0; got < 2; {
		fs := c.PollFetches(ctx)
		if err := fs.Err(); err != nil {
			t.Fatal(err)
		}
		got += fs.NumRecords()
	}
	if err := c.CommitRecords(ctx, &kgo.Record{Topic: name, Offset: 0}); err != nil { // it has read the first
		t.Fatal(err)
	}
}

// useRocketTopic has a group of RocketMQ's that consumes, and gives up one message.
func useRocketTopic(t *testing.T, name string) {
	p := rocket().RocketProducer(t, "p-"+name)
	nodes.RocketSend(t, p, nodes.RocketMessages(name, "one")[0])
	nodes.RocketSend(t, p, nodes.RocketMessages(name, "bad")[0])
	g := &nodes.Inbox{}
	rocket().RocketConsumer(t, "c-"+name, name, consumer.MessageSelector{Type: consumer.TAG, Expression: "*"}, g,
		func(ctx context.Context, m *primitive.MessageExt) consumer.ConsumeResult {
			c, _ := primitive.GetConcurrentlyCtx(ctx)
			c.DelayLevelWhenNextConsume = 1
			if string(m.Body) == "bad" {
				return consumer.ConsumeRetryLater
			}
			return consumer.ConsumeSuccess
		}, consumer.WithMaxReconsumeTimes(1))
	g.Await(t, "one")
}
