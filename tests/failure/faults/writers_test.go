package faults

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/support/nodes"
)

// Clients that write one message after another until they are told to end, whichever nodes live.

const writeEvery = 3 * time.Millisecond

func kafkaWriter(c *nodes.Cluster, topic string, acks kgo.Acks) func(context.Context, *confirmed) {
	return func(ctx context.Context, to *confirmed) {
		cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(c.Addresses("9092", 0), ",")...), kgo.RequiredAcks(acks),
			kgo.DisableIdempotentWrite(), kgo.MetadataMinAge(20*time.Millisecond), kgo.ProducerLinger(0),
			kgo.RecordRetries(0), kgo.ProduceRequestTimeout(time.Second), kgo.DefaultProduceTopic(topic))
		if err != nil {
			return
		}
		defer cl.Close()
		for i := 0; ctx.Err() == nil; i++ {
			r, err := cl.ProduceSync(ctx, kgo.StringRecord(fmt.Sprintf("message %06d", i))).First()
			if err == nil {
				to.add(string(r.Value), r.Offset)
			} else {
				cl.ForceMetadataRefresh() // without retries, the client would keep dialing a dead leader
			}
			time.Sleep(writeEvery)
		}
	}
}

func amqpWriter(c *nodes.Cluster, queue string) func(context.Context, *confirmed) {
	return func(ctx context.Context, to *confirmed) {
		for i, host := 0, 0; ctx.Err() == nil; host++ {
			conn, err := amqp.DialConfig("amqp://guest:guest@"+c.Hosts[host%len(c.Hosts)]+":5672/",
				amqp.Config{Dial: amqp.DefaultDial(time.Second)})
			if err != nil {
				time.Sleep(20 * time.Millisecond)
				continue
			}
			if ch, err := conn.Channel(); err == nil && ch.Confirm(false) == nil {
				for ; ctx.Err() == nil; i++ {
					text := fmt.Sprintf("message %06d", i)
					d, err := ch.PublishWithDeferredConfirm("", queue, true, false,
						amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(text)})
					if err != nil {
						break
					}
					if ok, err := d.WaitContext(ctx); err != nil || !ok || conn.IsClosed() {
						break
					}
					to.add(text, -1)
					time.Sleep(writeEvery)
				}
			}
			i++
			conn.Close()
		}
	}
}

func rocketWriter(t *testing.T, c *nodes.Cluster, topic string, node int) func(context.Context, *confirmed) {
	p := c.RocketProducer(t, fmt.Sprint("writer-", node), producer.WithQueueSelector(producer.NewManualQueueSelector()),
		producer.WithRetry(0), producer.WithSendMsgTimeout(time.Second))
	return func(ctx context.Context, to *confirmed) {
		for i := 0; ctx.Err() == nil; i++ {
			m := primitive.NewMessage(topic, fmt.Appendf(nil, "message %06d", i))
			m.Queue = &primitive.MessageQueue{Topic: topic, BrokerName: fmt.Sprint("broker-", node)}
			if r, err := p.SendSync(ctx, m); err == nil && r.Status == primitive.SendOK {
				to.add(string(m.Body), r.QueueOffset)
			}
			time.Sleep(writeEvery)
		}
	}
}

// readers gives who reads back a stream, by its name, from the first node.
func readers(t *testing.T, c *nodes.Cluster) func(stream string) []string {
	inbox := &nodes.Inbox{}
	consuming := false
	return func(stream string) (all []string) {
		t.Helper()
		parts := strings.Split(stream, "/")
		switch parts[0] {
		case "kafka":
			return rest(t, c.Hosts[0]+":9092", parts[1])
		case "amqp":
			ch := channel(t, c.Hosts[0])
			defer ch.Close()
			for {
				d, ok, err := ch.Get(parts[3], false)
				if err != nil {
					t.Fatalf("%s: %v", stream, err)
				}
				if !ok {
					return all
				}
				all = append(all, string(d.Body))
			}
		}
		if !consuming {
			consuming = true
			c.RocketConsumer(t, "readers", parts[1], consumer.MessageSelector{}, inbox, nil)
			for n := -1; n != len(inbox.Texts()) || n == 0; time.Sleep(3 * time.Second) { // nothing more comes
				n = len(inbox.Texts())
			}
		}
		for _, m := range inbox.Messages() {
			if m.Queue.BrokerName == parts[2] {
				all = append(all, string(m.Body))
			}
		}
		return all
	}
}

// rest reads a topic of one partition from its beginning to its end.
func rest(t *testing.T, address, topic string) (all []string) {
	t.Helper()
	cl := kafka(t, address, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for end := int64(1); ; {
		f := cl.PollFetches(ctx)
		if err := f.Err(); err != nil {
			t.Fatalf("%s: after %d: %v", topic, len(all), err)
		}
		f.EachPartition(func(p kgo.FetchTopicPartition) { end = p.HighWatermark })
		f.EachRecord(func(r *kgo.Record) { all = append(all, string(r.Value)) })
		if int64(len(all)) >= end {
			return all
		}
	}
}
