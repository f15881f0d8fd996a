//go:build full

package workloads

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// markerKey is the key of the first two records of a compacted topic. A compaction removes the first one.
const markerKey = "marker"

// kafkaDriver uses one topic. In a compacted topic, the bodies are the keys, so all messages must survive.
type kafkaDriver struct{ *flow }

// kafkaClient returns a client that is closed when ctx ends.
func (r *run) kafkaClient(ctx context.Context, options ...kgo.Opt) (*kgo.Client, error) {
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(r.servers.Address(1, "kafka")), kgo.DisableClientMetrics(),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MetadataMinAge(time.Second)}, options...)...)
	if err == nil {
		context.AfterFunc(ctx, client.Close)
	}
	return client, err
}

// createTopic creates a topic unless it exists.
func createTopic(ctx context.Context, client *kgo.Client, topic kmsg.CreateTopicsRequestTopic) error {
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(ctx, client)
	if err != nil || response.Topics[0].ErrorCode == kerr.TopicAlreadyExists.Code {
		return err
	}
	return kerr.ErrorForCode(response.Topics[0].ErrorCode)
}

func (d kafkaDriver) batchBytes() int { return max(mib, d.size+kib) }

func (d kafkaDriver) create(ctx context.Context) error {
	client, err := d.run.kafkaClient(ctx)
	if err != nil {
		return err
	}
	topic := kmsg.CreateTopicsRequestTopic{Topic: d.name, NumPartitions: int32(d.partitions), ReplicationFactor: 1}
	set := func(name, value string) {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	set("max.message.bytes", strconv.Itoa(d.batchBytes()))
	if d.replicated {
		topic.ReplicationFactor = clusterSize
		set("min.insync.replicas", "2")
	}
	if d.feature != compacted {
		return createTopic(ctx, client, topic)
	}
	set("cleanup.policy", "compact")
	if err := createTopic(ctx, client, topic); err != nil {
		return err
	}
	marker := func() *kgo.Record { return &kgo.Record{Topic: d.name, Key: []byte(markerKey), Value: []byte{1}} }
	return client.ProduceSync(ctx, marker(), marker()).FirstErr()
}

func (d kafkaDriver) connect(ctx context.Context, publisher int) (sender, error) {
	// A request may have a quarter of --memory-max, which is 15% of the container's memory.
	options := []kgo.Opt{kgo.ProducerBatchMaxBytes(int32(d.batchBytes())), kgo.BrokerMaxWriteBytes(int32(min(d.run.memory/7, 100*mib))),
		kgo.WithHooks(d)}
	switch d.feature {
	case compressed:
		options = append(options, kgo.ProducerBatchCompression(kgo.SnappyCompression()))
	case transactions:
		options = append(options, kgo.TransactionalID(fmt.Sprint(d.name, "-", publisher)), kgo.TransactionTimeout(stepMax))
	}
	client, err := d.run.kafkaClient(ctx, options...)
	return func(ids []int) error {
		var records []*kgo.Record
		for _, id := range ids {
			record := &kgo.Record{Topic: d.name, Partition: int32(id % d.partitions), Value: d.body(id)}
			if d.feature == compacted {
				record.Key, record.Value = record.Value, []byte{1}
			}
			records = append(records, record)
		}
		if d.feature != transactions {
			return client.ProduceSync(ctx, records...).FirstErr()
		}
		if err := client.BeginTransaction(); err != nil {
			return err
		}
		if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return err
		}
		d.delayCommit(ctx)
		return client.EndTransaction(ctx, kgo.TryCommit)
	}, err
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (d kafkaDriver) OnBrokerThrottle(_ kgo.BrokerMetadata, interval time.Duration, _ bool) {
	d.disturbed("the producer was throttled for %v", interval)
}

func (d kafkaDriver) consume(ctx context.Context, consumer int) error {
	fetchBytes := int32(min(d.prefetch, 80) * mib)
	client, err := d.run.kafkaClient(ctx, kgo.ConsumeTopics(d.name), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxPartitionBytes(fetchBytes), kgo.FetchMaxBytes(max(fetchBytes, 50*mib)),
		kgo.Dialer(func(_ context.Context, _, address string) (net.Conn, error) {
			return d.dialConsumer(ctx, consumer, address)
		}))
	for err == nil && !d.hasAll(consumer) {
		fetches := client.PollFetches(ctx)
		fetches.EachRecord(func(record *kgo.Record) {
			if d.feature != compacted {
				d.receive(consumer, record.Value)
			} else if string(record.Key) != markerKey {
				d.receive(consumer, record.Key)
			}
		})
		err = fetches.Err()
	}
	return err
}

// compact requests a compaction, and returns an error unless one has happened.
func (d kafkaDriver) compact(ctx context.Context) error {
	client, err := d.run.kafkaClient(ctx, kgo.FetchMaxPartitionBytes(kib),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{d.name: {0: kgo.NewOffset().AtStart()}}))
	if err != nil {
		return err
	}
	altered, err := kadm.NewClient(client).AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "max.compaction.lag.ms", Value: new("1000")}}, d.name)
	if err != nil {
		return err
	}
	fetches := client.PollRecords(ctx, 1)
	if records := fetches.Records(); len(records) == 0 || records[0].Offset == 0 {
		return errors.Join(errors.New("the topic is not compacted yet"), altered[0].Err, fetches.Err())
	}
	return nil
}

func (d kafkaDriver) release(ctx context.Context) error {
	client, err := d.run.kafkaClient(ctx)
	if err != nil {
		return err
	}
	_, err = kadm.NewClient(client).DeleteTopic(ctx, d.name)
	if errors.Is(err, kerr.UnknownTopicOrPartition) { // an earlier attempt has deleted it
		return nil
	}
	return err
}
