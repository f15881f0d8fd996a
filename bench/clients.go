package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The loads' shapes.
const (
	kafkaBytes   = 1024
	amqpBytes    = 100
	amqpWindow   = 1000 // published and not confirmed
	amqpAcks     = 100  // deliveries that one ack settles
	amqpPrefetch = 500
)

func fresh(kind string) string { return fmt.Sprintf("bench-%s-%d", kind, time.Now().UnixNano()) }

// oneRecord makes franz-go send each record in a batch of its own, at once.
func oneRecord() []kgo.Opt {
	return []kgo.Opt{kgo.ProducerBatchMaxBytes(kafkaBytes + 200), kgo.ProducerLinger(0),
		kgo.MaxBufferedRecords(1000)}
}

// fullBatch makes franz-go fill batches of 16 KiB.
func fullBatch() []kgo.Opt {
	return []kgo.Opt{kgo.ProducerBatchMaxBytes(16 << 10), kgo.ProducerLinger(5 * time.Millisecond)}
}

// mebibyteBatch makes franz-go fill batches of 1 MiB, the largest that Kafka's defaults let in.
func mebibyteBatch() []kgo.Opt {
	return []kgo.Opt{kgo.ProducerBatchMaxBytes(1 << 20), kgo.ProducerLinger(10 * time.Millisecond)}
}

// kafkaTopic makes a topic with one partition and a copy on every node, and its producer.
func kafkaTopic(ctx context.Context, c *cluster, shape []kgo.Opt) (*kgo.Client, string, error) {
	topic := fresh("kafka")
	opts := append(shape, kgo.DefaultProduceTopic(topic),
		kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	cl, err := c.kafkaClient(opts...)
	if err != nil {
		return nil, "", err
	}
	_, err = kadm.NewClient(cl).CreateTopic(ctx, 1, int16(cmp.Or(c.kafkaReplicas, c.row.nodes)), c.topicConfig, topic)
	if err != nil {
		cl.Close()
		return nil, "", fmt.Errorf("create topic: %w", err)
	}
	return cl, topic, nil
}

// kafkaLoad is one producer of a topic of its own.
func kafkaLoad(shape func() []kgo.Opt) func(context.Context, *cluster) (*load, error) {
	return func(setup context.Context, c *cluster) (*load, error) {
		cl, _, err := kafkaTopic(setup, c, shape())
		if err != nil {
			return nil, err
		}
		l, ctx := newLoad(context.WithoutCancel(setup))
		l.close = cl.Close
		body := make([]byte, kafkaBytes)
		l.wait.Go(func() { // ends with l.end
			for ctx.Err() == nil {
				cl.Produce(ctx, &kgo.Record{Value: body}, func(_ *kgo.Record, err error) {
					if err == nil {
						l.done.Add(1)
					} else if ctx.Err() == nil {
						l.fail(err)
					}
				})
			}
		})
		return l, nil
	}
}

// amqpLoad is a publisher and a consumer of one queue, each with its connection to
// the home node. A message is done when its delivery is acknowledged. A mirrored queue is a
// classic one that a policy gives a copy on every node.
func amqpLoad(kind string) func(context.Context, *cluster) (*load, error) {
	return amqpWindowLoad(kind, amqpWindow, amqpAcks)
}

// amqpWindowLoad is amqpLoad with a limit on the publisher's unconfirmed messages, and with a consumer that sends one
// acknowledgment for every ackEvery deliveries.
func amqpWindowLoad(kind string, unconfirmed, ackEvery int) func(context.Context, *cluster) (*load, error) {
	return func(setup context.Context, c *cluster) (*load, error) {
		kind := kind
		if kind == "mirrored" {
			if err := mirror(setup, c); err != nil {
				return nil, err
			}
			kind = "classic"
		}
		l, ctx := newLoad(context.WithoutCancel(setup))
		var conns [2]*amqp.Connection
		l.close = func() {
			for _, c := range conns {
				if c != nil {
					c.Close()
				}
			}
		}
		var chans [2]*amqp.Channel
		var err error
		for i := range conns {
			if conns[i], chans[i], err = c.dial(c.home); err != nil {
				l.end()
				return nil, err
			}
		}
		pub, con, name := chans[0], chans[1], fresh(kind)
		_, err = pub.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": kind})
		var ds <-chan amqp.Delivery
		if err = errors.Join(err, con.Qos(amqpPrefetch, 0, false), pub.Confirm(false)); err == nil {
			ds, err = con.Consume(name, "", false, false, false, false, nil)
		}
		if err != nil {
			l.end()
			return nil, err
		}
		window := make(chan struct{}, unconfirmed)
		confirms := pub.NotifyPublish(make(chan amqp.Confirmation, unconfirmed))
		l.wait.Go(func() { // ends when the connection closes
			n := 0
			for d := range ds {
				if n++; n%ackEvery == 0 {
					if err := d.Ack(ackEvery > 1); err != nil {
						return
					}
					l.done.Add(int64(ackEvery))
				}
			}
		})
		l.wait.Go(func() { // ends when the connection closes
			for cf := range confirms {
				if !cf.Ack {
					l.fail(errors.New("message was rejected"))
				}
				<-window
			}
		})
		l.wait.Go(func() { publish(ctx, l, pub, name, window) }) // ends with l.end
		return l, nil
	}
}

// mirror has all queues copied to every node.
func mirror(ctx context.Context, c *cluster) error {
	host, _, err := net.SplitHostPort(c.amqp[0])
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPut, "http://"+host+":15672/api/policies/%2F/bench",
		strings.NewReader(`{"pattern":"^bench","definition":{"ha-mode":"all","ha-sync-mode":"automatic"},"apply-to":"queues"}`))
	if err != nil {
		return err
	}
	r.SetBasicAuth("guest", "guest")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode/100 != 2 {
		return fmt.Errorf("set mirroring policy: %s", answer.Status)
	}
	return nil
}

// publish sends what the window lets it.
func publish(ctx context.Context, l *load, pub *amqp.Channel, queue string, window chan<- struct{}) {
	p := amqp.Publishing{Body: make([]byte, amqpBytes), DeliveryMode: amqp.Persistent}
	for {
		select {
		case window <- struct{}{}:
		case <-ctx.Done():
			return
		}
		if err := pub.PublishWithContext(ctx, "", queue, false, false, p); err != nil {
			if ctx.Err() == nil {
				l.fail(err)
			}
			return
		}
	}
}
