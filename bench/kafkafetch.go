package main

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	kafkaFetched = 256 << 10        // records that kafkaFetch reads repeatedly
	kafkaBacklog = 4 * kafkaFetched // records that kafkaFirstRead reads once
)

// kafkaReader consumes a partition that has a fixed number of records, and counts them in its load.
type kafkaReader struct {
	*load
	client  *kgo.Client
	topic   string
	records int
}

// fillKafkaTopic creates a topic with that many records, which must be a multiple of kafkaFetched. It returns a reader
// that has not fetched anything yet, and that is closed when l ends.
func fillKafkaTopic(ctx context.Context, c *cluster, l *load, shape []kgo.Opt, records int) (*kafkaReader, error) {
	producer, topic, err := kafkaTopic(ctx, c, shape)
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	rs, body := make([]*kgo.Record, kafkaFetched), make([]byte, kafkaBytes)
	for range records / kafkaFetched {
		for i := range rs {
			rs[i] = &kgo.Record{Value: body}
		}
		if err := producer.ProduceSync(ctx, rs...).FirstErr(); err != nil {
			return nil, fmt.Errorf("fill the topic: %w", err)
		}
	}
	syscall.Sync() // so that the writes are not counted as part of reading
	// The wait is short because no more records follow at the end of the partition.
	consumer, err := c.kafkaClient(kgo.FetchMaxWait(10 * time.Millisecond))
	if err != nil {
		return nil, err
	}
	l.close = consumer.Close
	return &kafkaReader{load: l, client: consumer, topic: topic, records: records}, nil
}

// subscribe starts fetching from the start of the partition.
func (r *kafkaReader) subscribe() {
	r.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{r.topic: {0: kgo.NewOffset().AtStart()}})
}

// readAll consumes the partition to its end.
func (r *kafkaReader) readAll(ctx context.Context) error {
	for left := r.records; left > 0; {
		fetches := r.client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		r.done.Add(int64(fetches.NumRecords()))
		left -= fetches.NumRecords()
	}
	return nil
}

// kafkaFetch returns a load with one consumer that reads a partition from start to end repeatedly.
func kafkaFetch(shape func() []kgo.Opt) func(context.Context, *cluster) (*load, error) {
	return func(setup context.Context, c *cluster) (*load, error) {
		l, ctx := newLoad(context.WithoutCancel(setup))
		r, err := fillKafkaTopic(setup, c, l, shape(), kafkaFetched)
		if err != nil {
			return nil, err
		}
		r.subscribe()
		l.repeat(ctx, func(ctx context.Context) error {
			defer r.client.SetOffsets(map[string]map[int32]kgo.EpochOffset{r.topic: {0: {Epoch: -1}}})
			return r.readAll(ctx)
		})
		return l, nil
	}
}

// kafkaFirstRead is a load with one consumer that reads a backlog of 16 KiB batches that no consumer has read before.
func kafkaFirstRead(setup context.Context, c *cluster) (*load, error) {
	l, _ := newLoad(setup)
	r, err := fillKafkaTopic(setup, c, l, fullBatch(), kafkaBacklog)
	if err != nil {
		return nil, err
	}
	l.once = func(ctx context.Context) error {
		r.subscribe()
		return r.readAll(ctx)
	}
	return l, nil
}
