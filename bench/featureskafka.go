package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// produceRecords sends n records, and waits for their acknowledgments.
func produceRecords(ctx context.Context, producer *kgo.Client, n int, record func(i int) *kgo.Record) error {
	var result load
	acknowledged := func(_ *kgo.Record, err error) { result.fail(err) }
	for i := range n {
		producer.Produce(ctx, record(i), acknowledged)
	}
	return cmp.Or(producer.Flush(ctx), result.err())
}

// kafkaConsumer returns a client that reads the committed records of a topic's only partition.
func (f *featureRun) kafkaConsumer(topic string, opts ...kgo.Opt) (*kgo.Client, error) {
	consumer, err := f.kafkaClient(append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))...)
	if err == nil {
		f.cleanup(consumer.Close)
	}
	return consumer, err
}

func rewind(consumer *kgo.Client, topic string) {
	consumer.SetOffsets(map[string]map[int32]kgo.EpochOffset{topic: {0: {Epoch: -1}}})
}

// consumeRecords checks the next n records.
func consumeRecords(ctx context.Context, consumer *kgo.Client, n int, check func(*kgo.Record) error) error {
	for done := 0; done < n; {
		fetches := consumer.PollRecords(ctx, n-done)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("only %d of %d records arrived: %w", done, n, err)
		}
		for r := range fetches.RecordsAll() {
			if err := check(r); err != nil {
				return err
			}
			done++
		}
	}
	return nil
}

// kafkaCommits needs several producers to saturate a broker, because a client often waits 20 ms between transactions.
func kafkaCommits(ctx context.Context, f *featureRun) (round, error) {
	const transactions = abortEvery // of each producer in a round
	creator, topic, err := kafkaTopic(ctx, f.cluster, nil)
	if err != nil {
		return nil, err
	}
	creator.Close()
	producers := make([]*kgo.Client, 20)
	for i := range producers {
		producers[i], err = f.kafkaClient(append(fullBatch(), kgo.DefaultProduceTopic(topic),
			kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.TransactionalID(fmt.Sprint(topic, "-", i)))...)
		if err != nil {
			return nil, err
		}
		f.cleanup(producers[i].Close)
	}
	consumer, err := f.kafkaConsumer(topic)
	return func(ctx context.Context) (int, error) {
		var all load
		for _, producer := range producers {
			all.wait.Go(func() {
				for i := 0; i < transactions && all.err() == nil; i++ {
					all.fail(produceTransaction(ctx, producer, i, f.size))
				}
			})
		}
		if all.wait.Wait(); all.err() != nil {
			return 0, all.err()
		}
		return len(producers) * transactions * f.size, consumeRecords(ctx, consumer, len(producers)*(transactions-1)*f.size,
			func(r *kgo.Record) error { return checkCommitted(r.Value) })
	}, err
}

// produceTransaction sends the ith transaction of a producer, and commits or aborts it.
func produceTransaction(ctx context.Context, producer *kgo.Client, i, records int) error {
	body, commit := transactionBody(i)
	if err := producer.BeginTransaction(); err != nil {
		return err
	}
	if err := produceRecords(ctx, producer, records, func(int) *kgo.Record { return &kgo.Record{Value: body} }); err != nil {
		return err
	}
	return producer.EndTransaction(ctx, kgo.TransactionEndTry(commit))
}

// kafkaCompaction overwrites the keys in turn, and waits until only the newest values and the last segments are left.
func kafkaCompaction(ctx context.Context, f *featureRun) (round, error) {
	const records, segmentBytes = 500_000, 4 << 20
	producer, topic, err := kafkaTopic(ctx, f.cluster, fullBatch())
	if err != nil {
		return nil, err
	}
	f.cleanup(producer.Close)
	admin := kadm.NewClient(producer)
	set := func(name, value string) kadm.AlterConfig { return kadm.AlterConfig{Name: name, Value: &value} }
	altered, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{set("cleanup.policy", "compact"),
		set("segment.bytes", strconv.Itoa(segmentBytes)), set("min.cleanable.dirty.ratio", "0.01")}, topic)
	if err == nil && altered[0].Err == nil && !f.trine { // Kafka then looks for work as often as Trine does
		altered, err = admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{set("log.cleaner.backoff.ms", "5000")})
	}
	if err == nil {
		err = altered[0].Err
	}
	if err != nil {
		return nil, fmt.Errorf("configure compaction: %w", err)
	}
	consumer, err := f.kafkaConsumer(topic, kgo.FetchMaxPartitionBytes(1))
	body, end := make([]byte, featureBytes), int64(0)
	return func(ctx context.Context) (int, error) {
		err := produceRecords(ctx, producer, records, func(i int) *kgo.Record {
			return &kgo.Record{Key: strconv.AppendInt(nil, int64(i%f.size), 10), Value: body}
		})
		end += records
		wanted := end - int64(f.size) - 2*segmentBytes/featureBytes
		for first := int64(0); err == nil && first < wanted; {
			if err = pause(ctx, 250*time.Millisecond); err != nil {
				return 0, fmt.Errorf("compaction left offset %d, but should remove those below %d: %w", first, wanted, err)
			}
			err = consumeRecords(ctx, consumer, 1, func(r *kgo.Record) error { first = r.Offset; return nil })
			rewind(consumer, topic)
		}
		return records, err
	}, err
}
