package main

import (
	"context"
	"fmt"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	settle   = 15 * time.Second // until a new broker is idle and has returned the memory of its start
	startMax = 3 * time.Minute
)

// sides runs fn once for each side, Trine first.
func sides(o *options, out *outcome, fn func(trine bool) (measured, error)) error {
	for _, trine := range []bool{true, false} {
		if trine && o.only == "peer" || !trine && o.only == "trine" {
			continue
		}
		m, err := fn(trine)
		if err != nil {
			return fmt.Errorf("%s: %w", side(trine), err)
		}
		m.LoadAvg = loadAverage()
		out.add(trine, m)
	}
	return nil
}

// idle measures a cold start, and then the memory of the broker once it has settled.
func idle(ctx context.Context, o *options, r *row) (outcome, error) {
	out, err := measureStart(ctx, o, r, settle)
	out.Measure = "rss"
	return out, err
}

// coldStart measures the time from the start of an empty broker to the first acknowledgment.
func coldStart(ctx context.Context, o *options, r *row) (outcome, error) {
	return measureStart(ctx, o, r, 0)
}

// measureStart times a cold start, and measures memory after the given rest. The client retries while the peer's
// script is still waiting for the peer to report that it is ready.
func measureStart(ctx context.Context, o *options, r *row, rest time.Duration) (out outcome, err error) {
	out.Measure = "seconds"
	err = sides(o, &out, func(trine bool) (m measured, err error) {
		began := time.Now()
		name := fresh("start")
		acked := make(chan error, 1)
		probe := &cluster{o: o, row: r, trine: trine}
		probe.addresses()
		if !trine { // what cleaning takes is no part of the start
			if err := probe.empty(ctx); err != nil {
				return m, err
			}
			began = time.Now()
		}
		go func() { acked <- probe.first(ctx, name) }() // waited for below
		c, err := start(ctx, o, r, trine)
		if err != nil {
			return m, err
		}
		defer c.stop()
		if err := <-acked; err != nil {
			return m, err
		}
		m.Seconds = probe.at.Sub(began).Seconds()
		err = pause(ctx, rest)
		m.RSS, m.Peak = memory(c.pids())
		return m, err
	})
	return out, err
}

// restart measures from the SIGKILL of a broker with many streams, and its start at
// once, to the first acknowledgement on one of them.
func restart(ctx context.Context, o *options, r *row) (out outcome, err error) {
	out.Measure = "seconds"
	return out, sides(o, &out, func(trine bool) (m measured, err error) {
		c, err := start(ctx, o, r, trine)
		if err != nil {
			return m, err
		}
		defer c.stop()
		name, making := fresh("many"), time.Now()
		if err := c.many(ctx, name, o.streams); err != nil {
			return m, fmt.Errorf("create %d streams: %w", o.streams, err)
		}
		m.Rate = float64(o.streams) / time.Since(making).Seconds()
		time.Sleep(2 * time.Second)
		c.kill()
		began := time.Now()
		acked := make(chan error, 1)
		go func() { acked <- c.first(ctx, name) }() // waited for below
		if err := c.again(ctx); err != nil {
			return m, err
		}
		if err := <-acked; err != nil {
			return m, err
		}
		m.Seconds = c.at.Sub(began).Seconds()
		m.RSS, m.Peak = memory(c.pids())
		return m, nil
	})
}

// many makes streams: partitions of one topic, queues, or topics, each with a message.
func (c *cluster) many(ctx context.Context, name string, n int) error {
	ctx, cancel := context.WithTimeout(ctx, startMax)
	defer cancel()
	switch c.row.peer {
	case "kafka":
		cl, err := kgo.NewClient(kgo.SeedBrokers(c.kafka...), kgo.DefaultProduceTopic(name),
			kgo.RecordPartitioner(kgo.ManualPartitioner()))
		if err != nil {
			return err
		}
		defer cl.Close()
		if _, err := kadm.NewClient(cl).CreateTopic(ctx, int32(n), 1, nil, name); err != nil {
			return err
		}
		var rs []*kgo.Record
		for i := range n {
			rs = append(rs, &kgo.Record{Partition: int32(i), Value: []byte("x")})
		}
		return cl.ProduceSync(ctx, rs...).FirstErr()
	case "rabbitmq":
		conn, err := amqp.Dial("amqp://guest:guest@" + c.amqp[0] + "/")
		if err != nil {
			return err
		}
		defer conn.Close()
		ch, err := conn.Channel()
		if err != nil {
			return err
		}
		if err := ch.Confirm(false); err != nil {
			return err
		}
		for i := range n {
			if err := rabbitOne(ctx, ch, fmt.Sprintf("%s-%d", name, i)); err != nil {
				return err
			}
		}
		return nil
	}
	return rocketMany(ctx, c, name, n)
}

// first sends one message until it is acknowledged, and notes when that was.
func (c *cluster) first(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, startMax)
	defer cancel()
	var err error
	for ctx.Err() == nil {
		once, cancel := context.WithTimeout(ctx, 20*time.Second)
		err = c.once(once, name)
		cancel()
		if err == nil {
			c.at = time.Now()
			return nil
		}
		time.Sleep(5 * time.Millisecond)
	}
	return fmt.Errorf("no acknowledgment: %w", err)
}

func (c *cluster) once(ctx context.Context, name string) error {
	switch c.row.peer {
	case "kafka":
		if err := reach(c.kafka[0]); err != nil {
			return err
		}
		cl, err := kgo.NewClient(kgo.SeedBrokers(c.kafka...), kgo.DefaultProduceTopic(name),
			kgo.AllowAutoTopicCreation(), kgo.ProducerLinger(0), kgo.RetryBackoffFn(func(int) time.Duration {
				return 20 * time.Millisecond
			}), kgo.MetadataMinAge(20*time.Millisecond))
		if err != nil {
			return err
		}
		defer cl.Close()
		return cl.ProduceSync(ctx, &kgo.Record{Value: []byte("x")}).FirstErr()
	case "rabbitmq", "lavinmq":
		conn, err := amqp.Dial("amqp://guest:guest@" + c.amqp[0] + "/")
		if err != nil {
			return err
		}
		defer conn.Close()
		ch, err := conn.Channel()
		if err == nil {
			err = ch.Confirm(false)
		}
		if err != nil {
			return err
		}
		return rabbitOne(ctx, ch, name+"-0")
	}
	if err := reach(c.rocket[0]); err != nil {
		return err
	}
	p, err := rocketProducer(c)
	if err != nil {
		return err
	}
	defer p.Shutdown()
	r, err := p.SendSync(ctx, primitive.NewMessage(name+"-0", []byte("x")))
	if err == nil && r.Status != primitive.SendOK {
		err = fmt.Errorf("send: status %d", r.Status)
	}
	return err
}

func rabbitOne(ctx context.Context, ch *amqp.Channel, queue string) error {
	_, err := ch.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-queue-type": "classic"})
	if err != nil {
		return err
	}
	d, err := ch.PublishWithDeferredConfirmWithContext(ctx, "", queue, false, false,
		amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte("x")})
	if err != nil {
		return err
	}
	if ok, err := d.WaitContext(ctx); err != nil || !ok {
		return fmt.Errorf("not confirmed: %w", err)
	}
	return nil
}
