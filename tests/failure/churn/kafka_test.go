//go:build full

package churn

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"trine/tests/support/nodes"
)

func init() {
	flags := []string{"--kafka-settings", "producer.id.expiration.ms=2000,transactional.id.expiration.ms=15000," +
		"offsets.retention.check.interval.ms=2000,group.share.heartbeat.interval.ms=100,group.consumer.heartbeat.interval.ms=100"}
	register(
		kind{name: "kafka-producers", flags: flags, prepare: withKafka(kafkaProducers)},
		kind{name: "kafka-groups", flags: flags, prepare: withKafka(kafkaGroups)},
		kind{name: "kafka-share-sessions", flags: flags, prepare: withKafka(kafkaShareSessions)},
		kind{name: "kafka-topics-and-offsets", flags: flags, prepare: withKafka(kafkaTopicsAndOffsets)},
	)
}

const kafkaTopic = "events"

// kafkaCycle is what one cycle works with.
type kafkaCycle struct {
	ctx     context.Context
	number  int
	name    string
	address string
	admin   *kadm.Client
}

// withKafka creates kafkaTopic with one record, and returns a cycle that calls do.
func withKafka(do func(kafkaCycle) error) func(*testing.T, *nodes.Cluster) cycle {
	return func(t *testing.T, c *nodes.Cluster) cycle {
		address := c.Address(1, "kafka")
		client := nodes.Must(kgo.NewClient(kgo.SeedBrokers(address), kgo.DefaultProduceTopic(kafkaTopic)))(t)
		t.Cleanup(client.Close)
		admin := kadm.NewClient(client)
		_, err := admin.CreateTopic(t.Context(), 1, -1, nil, kafkaTopic)
		if !errors.Is(err, kerr.TopicAlreadyExists) {
			nodes.Check(t, err)
		}
		nodes.Check(t, client.ProduceSync(t.Context(), kgo.StringRecord("first")).FirstErr())
		return func(i int) error {
			ctx, cancel := context.WithTimeout(t.Context(), requestTimeout)
			defer cancel()
			return do(kafkaCycle{ctx, i, nameOf(i), address, admin})
		}
	}
}

// withClient calls use with a new client whose ID is the cycle's name.
func (k kafkaCycle) withClient(use func(*kgo.Client) error, options ...kgo.Opt) error {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(k.address), kgo.ClientID(k.name), kgo.ProducerLinger(0),
		kgo.DefaultProduceTopic(kafkaTopic), kgo.FetchMaxWait(100*time.Millisecond), kgo.MetadataMinAge(50*time.Millisecond))...)
	if err != nil {
		return err
	}
	defer client.Close()
	return use(client)
}

// kafkaProducers abandons an idempotent producer or a transactional ID, and deletes the records as retention would.
func kafkaProducers(k kafkaCycle) error {
	produce := func(client *kgo.Client) error { return client.ProduceSync(k.ctx, kgo.StringRecord("event")).FirstErr() }
	if k.number%3 == 0 {
		return k.withClient(produce)
	}
	err := k.withClient(func(client *kgo.Client) error {
		return errors.Join(client.BeginTransaction(), produce(client), client.EndTransaction(k.ctx, k.number%3 == 1))
	}, kgo.TransactionalID(k.name))
	deleted, deleteErr := k.admin.DeleteRecords(k.ctx, kadm.OffsetsList{{Topic: kafkaTopic, At: -1}}.Offsets())
	return cmp.Or(err, deleteErr, deleted.Error())
}

// kafkaGroups consumes as the only member of a classic group, a consumer group or a share group, and deletes the group.
func kafkaGroups(k kafkaCycle) error {
	options := [][]kgo.Opt{
		{kgo.ConsumerGroup(k.name)},
		{kgo.ConsumerGroup(k.name), kgo.ServerSideBalancer()},
		{kgo.ShareGroup(k.name)},
	}[k.number%3]
	err := k.withClient(func(client *kgo.Client) error {
		for k.ctx.Err() == nil {
			ctx, cancel := context.WithTimeout(k.ctx, 300*time.Millisecond)
			fetched := client.PollFetches(ctx).NumRecords()
			cancel()
			if fetched > 0 && k.number%3 < 2 {
				return client.CommitUncommittedOffsets(k.ctx)
			}
			if fetched > 0 {
				return nil
			}
			// A share group starts at the end of the partition.
			if err := client.ProduceSync(k.ctx, kgo.StringRecord("event")).FirstErr(); err != nil {
				return err
			}
		}
		return k.ctx.Err()
	}, append(options, kgo.ConsumeTopics(kafkaTopic), kgo.FetchMaxPartitionBytes(100))...)
	_, deleteErr := k.admin.DeleteGroup(k.ctx, k.name)
	if errors.Is(deleteErr, kerr.GroupIDNotFound) { // an empty group without offsets has expired
		return err
	}
	return cmp.Or(err, deleteErr)
}

// kafkaShareSessions drops the connection of a share session while the partition's leader loads the group's state, and
// deletes the group.
func kafkaShareSessions(k kafkaCycle) error {
	err := k.withClient(func(client *kgo.Client) error {
		reset := kmsg.AlterShareGroupOffsetsRequest{GroupID: k.name, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
			{Topic: kafkaTopic, Partitions: make([]kmsg.AlterShareGroupOffsetsRequestTopicPartition, 1)}}}
		_, resetErr := reset.RequestWith(k.ctx, client)
		topics, err := k.admin.ListTopics(k.ctx, kafkaTopic)
		if err != nil || resetErr != nil {
			return cmp.Or(err, resetErr)
		}
		topic := topics[kafkaTopic]
		fetch := kmsg.ShareFetchRequest{GroupID: &k.name, MemberID: new("member"), Topics: []kmsg.ShareFetchRequestTopic{
			{TopicID: topic.ID, Partitions: make([]kmsg.ShareFetchRequestTopicPartition, 1)}}}
		response, err := fetch.RequestWith(k.ctx, client.Broker(int(topic.Partitions[0].Leader)))
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(response.ErrorCode)
	})
	_, deleteErr := k.admin.DeleteGroup(k.ctx, k.name)
	return cmp.Or(err, deleteErr)
}

// kafkaTopicsAndOffsets abandons a group with two offsets. One expires, and the topic of the other is deleted.
func kafkaTopicsAndOffsets(k kafkaCycle) error {
	if _, err := k.admin.CreateTopic(k.ctx, 1, -1, nil, k.name); err != nil {
		return err
	}
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.OffsetCommit), 4) // the last one with a retention time
	err := k.withClient(func(client *kgo.Client) error {
		for topic, retentionMs := range map[string]int64{k.name: -1, kafkaTopic: 1000} {
			request := kmsg.OffsetCommitRequest{Group: k.name, Generation: -1, RetentionTimeMillis: retentionMs,
				Topics: []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)}}}
			response, err := request.RequestWith(k.ctx, client)
			if err == nil {
				err = kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
			}
			if err != nil {
				return err
			}
		}
		return client.ProduceSync(k.ctx, &kgo.Record{Topic: k.name, Value: payload}).FirstErr()
	}, kgo.MaxVersions(versions))
	_, deleteErr := k.admin.DeleteTopic(k.ctx, k.name)
	return cmp.Or(err, deleteErr)
}
