package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/service/tier"
)

const (
	// The rates are in bytes per second.
	topicReplayRate  = 100 << 20
	bucketReplayRate = 50 << 20
	backupRate       = 50e6 // the default of trine backup create

	replicaBytes     = 256 << 20
	compactedRecords = 2_000_000
	compactedKeys    = 200_000
	compactedSegment = 16 << 20
)

// noise returns bytes that cannot be compressed.
func noise(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(b) // never fails
	return b
}

func fromStart(topic string) map[string]map[int32]kgo.Offset {
	return map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}
}

// createPartition creates a topic with one partition on the given nodes, of which the first is the leader. It returns
// a client that produces to it.
func (c *cluster) createPartition(ctx context.Context, topic string, config map[string]string, nodes []int32,
	opts ...kgo.Opt) (*kgo.Client, error) {
	client, err := c.kafkaClient(append(opts, kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MetadataMinAge(20*time.Millisecond))...)
	if err != nil {
		return nil, err
	}
	t := kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: nodes}},
		Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new(strconv.Itoa(len(nodes)/2 + 1))}}}
	for name, value := range config {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	response, err := (&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{t}, TimeoutMillis: 60_000}).RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(response.Topics[0].ErrorCode)
	}
	if err != nil {
		client.Close()
		return nil, fmt.Errorf("create topic %s: %w", topic, err)
	}
	return client, nil
}

// jobTopic is the topic of a job.
type jobTopic struct {
	name   string
	client *kgo.Client
	admin  *kadm.Client
}

func (r *jobRun) createTopic(ctx context.Context, config map[string]string, nodes []int32, opts ...kgo.Opt) (t jobTopic, err error) {
	t.name = fresh("job")
	if t.client, err = r.createPartition(ctx, t.name, config, nodes, opts...); err != nil {
		return t, err
	}
	t.admin = kadm.NewClient(t.client)
	r.cleanup(func() { t.admin.DeleteTopics(ctx, t.name) })
	return t, nil
}

// fillTopic returns a topic that has one replica, on node 1, with that many records of 1 KiB.
func (r *jobRun) fillTopic(ctx context.Context, config map[string]string, records int) (jobTopic, error) {
	t, err := r.createTopic(ctx, config, []int32{1}, kgo.ProducerBatchMaxBytes(256<<10))
	if err != nil {
		return t, err
	}
	values := noise(64 << 20) // more than a compressor's window
	return t, produceRecords(ctx, t.client, records, func(i int) *kgo.Record {
		return &kgo.Record{Value: values[i*kafkaBytes%len(values):][:kafkaBytes]}
	})
}

// replay returns work that consumes the first records at a rate in bytes per second.
func (t jobTopic) replay(records int, rate float64) func(context.Context) error {
	return func(ctx context.Context) error {
		t.client.AddConsumePartitions(fromStart(t.name))
		at, next := clockOf(rate/kafkaBytes), int64(0)
		return consumeRecords(ctx, t.client, records, func(r *kgo.Record) error {
			if r.Offset != next || len(r.Value) != kafkaBytes {
				return fmt.Errorf("received %d bytes at offset %d, expected %d at offset %d", len(r.Value), r.Offset, kafkaBytes, next)
			}
			if next++; next%1024 == 0 {
				at.await(ctx, next)
			}
			return nil
		})
	}
}

func replayTopic(ctx context.Context, r *jobRun) (func(context.Context) error, error) {
	records := r.count(topicReplayRate / kafkaBytes)
	t, err := r.fillTopic(ctx, nil, records)
	if err != nil {
		return nil, err
	}
	return t.replay(records, topicReplayRate), r.evictData(ctx)
}

func replayBucket(ctx context.Context, r *jobRun) (func(context.Context) error, error) {
	records := r.count(bucketReplayRate / kafkaBytes)
	t, err := r.fillTopic(ctx, map[string]string{"remote.storage.enable": "true", "local.retention.bytes": "1"},
		records+2*tier.DefaultObjectBytes/kafkaBytes)
	if err != nil {
		return nil, err
	}
	r.verify = func(ctx context.Context) error {
		m, err := metricsOf(ctx, trineHost(0))
		if fetched := m["trine_tier_fetched_bytes_total"]; err == nil && fetched < float64(records*kafkaBytes) {
			err = fmt.Errorf("node 1 fetched only %.0f of %d bytes from the bucket", fetched, records*kafkaBytes)
		}
		return err
	}
	return t.replay(records, bucketReplayRate), waitFor(ctx, time.Minute, 100*time.Millisecond, func(ctx context.Context) (bool, error) {
		starts, err := t.admin.ListLocalLogStartOffsets(ctx, t.name)
		return starts[t.name][0].Offset >= int64(records), errors.Join(err, starts.Error())
	})
}

func largeRecords(ctx context.Context, r *jobRun) (func(context.Context) error, error) {
	const limit = largeBytes + 1<<20
	t, err := r.createTopic(ctx, map[string]string{"max.message.bytes": strconv.Itoa(limit)}, []int32{1, 2, 3},
		kgo.ProducerBatchMaxBytes(limit), kgo.ProducerLinger(0))
	if err != nil {
		return nil, err
	}
	t.client.AddConsumePartitions(fromStart(t.name))
	value := noise(largeBytes)
	return func(ctx context.Context) error {
		return offer(ctx, r.count(largeRate), largeRate, 1, 1, func(ctx context.Context, _ int) error {
			if err := t.client.ProduceSync(ctx, &kgo.Record{Value: value}).FirstErr(); err != nil {
				return err
			}
			return consumeRecords(ctx, t.client, 1, func(r *kgo.Record) error {
				if len(r.Value) != largeBytes {
					return fmt.Errorf("received %d bytes, expected %d", len(r.Value), largeBytes)
				}
				return nil
			})
		})
	}, nil
}

// compactTopic turns compaction on for a topic with one replica, and waits until the overwritten records are gone.
func compactTopic(ctx context.Context, r *jobRun) (func(context.Context) error, error) {
	t, err := r.createTopic(ctx, map[string]string{"segment.bytes": strconv.Itoa(compactedSegment)}, []int32{1},
		kgo.ProducerBatchMaxBytes(64<<10), kgo.FetchMaxPartitionBytes(1))
	if err != nil {
		return nil, err
	}
	value := make([]byte, featureBytes)
	err = produceRecords(ctx, t.client, compactedRecords, func(i int) *kgo.Record {
		return &kgo.Record{Key: strconv.AppendInt(nil, int64(i%compactedKeys), 10), Value: value}
	})
	return func(ctx context.Context) error {
		altered, err := t.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}, t.name)
		if err == nil {
			err = altered[0].Err
		}
		if err != nil {
			return fmt.Errorf("turn compaction on: %w", err)
		}
		t.client.AddConsumePartitions(fromStart(t.name))
		const wanted = compactedRecords - compactedKeys - 2*compactedSegment/featureBytes
		first := int64(0)
		err = waitFor(ctx, time.Minute, 250*time.Millisecond, func(ctx context.Context) (bool, error) {
			defer rewind(t.client, t.name)
			err := consumeRecords(ctx, t.client, 1, func(r *kgo.Record) error { first = r.Offset; return nil })
			return first >= wanted, err
		})
		if err != nil {
			return fmt.Errorf("compaction left offset %d, but should remove those below %d: %w", first, wanted, err)
		}
		return nil
	}, err
}

func backUpTopic(ctx context.Context, r *jobRun) (func(context.Context) error, error) {
	records := r.count(backupRate / kafkaBytes)
	t, err := r.fillTopic(ctx, nil, records)
	return func(ctx context.Context) error {
		var messages strings.Builder
		backup := exec.CommandContext(ctx, r.o.trine, "backup", "create", "-", "--topic", t.name, "--http", trineHost(0))
		backup.Stderr = &messages
		out, err := backup.StdoutPipe()
		if err == nil {
			err = backup.Start()
		}
		if err != nil {
			return err
		}
		size, err := io.Copy(io.Discard, out)
		if err = errors.Join(err, backup.Wait()); err != nil || size < int64(records*kafkaBytes) {
			return errors.Join(err, fmt.Errorf("the backup has %d bytes, expected at least %d: %s", size, records*kafkaBytes, &messages))
		}
		return nil
	}, err
}

// addReplica uses the brokers' default throttles. The probes' writes also go to node 3.
func addReplica(ctx context.Context, r *jobRun) (func(context.Context) error, error) {
	t, err := r.fillTopic(ctx, nil, replicaBytes/kafkaBytes)
	return func(ctx context.Context) error { return (&moving{topic: t.name}).place(ctx, t.admin, 1, 3) }, err
}
