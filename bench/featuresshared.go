package main

import (
	"bytes"
	"context"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Trine converts the messages of a shared topic when they are read, so these workloads measure only reading. The peer
// reads messages that were written with its own protocol. Every message has this header, which the reader checks.
const sharedHeader, sharedValue = "trace", "4bf92f3577b34da6"

var errHeaderMissing = fmt.Errorf("received a message without the header %s=%s", sharedHeader, sharedValue)

// fillSharedTopic creates a topic with as many records as the size.
func (f *featureRun) fillSharedTopic(ctx context.Context) (string, error) {
	producer, name, err := kafkaTopic(ctx, f.cluster, fullBatch())
	if err != nil {
		return "", err
	}
	defer producer.Close()
	body, headers := make([]byte, featureBytes), []kgo.RecordHeader{{Key: sharedHeader, Value: []byte(sharedValue)}}
	return name, produceRecords(ctx, producer, f.size, func(int) *kgo.Record { return &kgo.Record{Value: body, Headers: headers} })
}

// shareKafkaTopic is fillSharedTopic for a topic that is shared with another protocol.
func (f *featureRun) shareKafkaTopic(ctx context.Context, with string) (string, error) {
	name, err := f.fillSharedTopic(ctx)
	if err != nil {
		return "", err
	}
	return name, f.share(ctx, "kafka/"+name, with)
}

// fillSharedStream creates a RabbitMQ stream with as many messages as the size.
func (a *amqpClient) fillSharedStream(ctx context.Context) string {
	name := a.queue(fresh("stream"), "stream", nil)
	a.check(a.publish(ctx, "", false, a.f.size, func(_ int, p *amqp.Publishing) string {
		p.Headers = amqp.Table{sharedHeader: sharedValue}
		return name
	}))
	return name
}

var amqpShared = withAMQP(func(ctx context.Context, a *amqpClient) round {
	var name string
	if a.f.trine {
		var err error
		name, err = a.f.shareKafkaTopic(ctx, "amqp")
		a.check(err)
	} else {
		name = a.fillSharedStream(ctx)
	}
	return func(ctx context.Context) (int, error) {
		return a.f.size, a.consume(ctx, name, amqp.Table{"x-stream-offset": "first"}, a.f.size, func(d *amqp.Delivery) (settlement, error) {
			if d.Headers[sharedHeader] != sharedValue {
				return 0, errHeaderMissing
			}
			return acknowledge, nil
		})
	}
})

func kafkaShared(ctx context.Context, f *featureRun) (_ round, err error) {
	var name string
	if f.trine {
		_, err = withAMQP(func(ctx context.Context, a *amqpClient) round {
			name = a.fillSharedStream(ctx)
			a.check(f.share(ctx, "amqp/"+name, "kafka"))
			return nil
		})(ctx, f)
	} else {
		name, err = f.fillSharedTopic(ctx)
	}
	if err != nil {
		return nil, err
	}
	consumer, err := f.kafkaConsumer(name, kgo.FetchMaxWait(10*time.Millisecond)) // no more records follow
	return func(ctx context.Context) (int, error) {
		defer rewind(consumer, name)
		return f.size, consumeRecords(ctx, consumer, f.size, func(r *kgo.Record) error {
			for _, h := range r.Headers {
				if h.Key == sharedHeader && string(h.Value) == sharedValue {
					return nil
				}
			}
			return errHeaderMissing
		})
	}, err
}

func rocketShared(ctx context.Context, f *featureRun) (round, error) {
	property := sharedHeader + "\x01" + sharedValue
	var q *rocketQueue
	var err error
	if f.trine {
		var name string
		var t topic
		if name, err = f.shareKafkaTopic(ctx, "rocketmq"); err == nil {
			t, err = rocketRoute(ctx, f.cluster, name)
		}
		if err == nil {
			q, err = f.openRocketQueue(t, 0)
		}
	} else if q, err = f.newRocketQueue(ctx); err == nil {
		err = q.fill(f.size, func(int) string { return property })
	}
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) (int, error) {
		_, err := q.consume(ctx, 0, f.size, func(_, properties []byte) error {
			if !bytes.Contains(properties, []byte(property)) {
				return errHeaderMissing
			}
			return nil
		})
		return f.size, err
	}, q.subscribe(q.conn.Callers[0])
}
