package main

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	txnRecords    = 100
	txnPartitions = 3
)

// kafkaTransactions measures transactions of 100 records of 1 KiB to three partitions, one after the other: how long
// each takes from its beginning until the client knows that it is committed, and the broker's CPU for it.
func kafkaTransactions(ctx context.Context, c *cluster, warm time.Duration) (m measured, err error) {
	topic := fresh("txn")
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.kafka...), kgo.DefaultProduceTopic(topic), kgo.TransactionalID(topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	if err != nil {
		return m, err
	}
	defer cl.Close()
	if _, err = kadm.NewClient(cl).CreateTopic(ctx, txnPartitions, int16(c.row.nodes), nil, topic); err != nil {
		return m, err
	}
	body := make([]byte, kafkaBytes)
	run := func(span time.Duration, all *delays) error {
		for end := time.Now().Add(span); time.Now().Before(end); {
			began := time.Now()
			if err := cl.BeginTransaction(); err != nil {
				return err
			}
			var failed error
			for range txnRecords {
				cl.Produce(ctx, &kgo.Record{Value: body}, func(_ *kgo.Record, err error) {
					if err != nil {
						failed = err
					}
				})
			}
			if err := cl.Flush(ctx); err != nil {
				return err
			}
			if failed != nil {
				return failed
			}
			if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
				return err
			}
			all.add(time.Since(began))
		}
		return nil
	}
	if err := run(warm, new(delays)); err != nil {
		return m, err
	}
	defer c.profiles(c.o.span)()
	all, used := new(delays), spending(c.pids())
	if err := run(c.o.span, all); err != nil {
		return m, err
	}
	used.until(&m, int64(all.count()))
	q := all.at(0.5, 0.99)
	m.P50, m.P99, m.Most = ms(q[0]), ms(q[1]), ms(q[2])
	return m, nil
}
