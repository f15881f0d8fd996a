//go:build full

package tieredreads

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/tests/support/nodes"
)

func (c cluster) kafkaClient(t *testing.T, options ...kgo.Opt) *kgo.Client {
	client := nodes.Must(kgo.NewClient(append(options, kgo.SeedBrokers(c.Hosts[0]+":9092"), kgo.FetchMaxWait(200*time.Millisecond),
		kgo.MetadataMinAge(100*time.Millisecond))...))(t)
	t.Cleanup(client.Close)
	return client
}

// consumeKafka returns the values that a consumer receives, and the texts of its errors.
func (c cluster) consumeKafka(t *testing.T, options ...kgo.Opt) <-chan string {
	client, values := c.kafkaClient(t, append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))...), make(chan string, 1000)
	go func() {
		for fetches := client.PollFetches(t.Context()); t.Context().Err() == nil; fetches = client.PollFetches(t.Context()) {
			fetches.EachError(func(_ string, _ int32, err error) { values <- err.Error() })
			fetches.EachRecord(func(r *kgo.Record) { values <- string(r.Value) })
		}
	}()
	return values
}

// consumeOldKafka is like consumeKafka, for sarama with the requests of Kafka 0.11.
func (c cluster) consumeOldKafka(t *testing.T, topic string) <-chan string {
	config := sarama.NewConfig()
	config.Version, config.Consumer.IsolationLevel, config.Consumer.Return.Errors = sarama.V0_11_0_0, sarama.ReadCommitted, true
	config.Consumer.Retry.Backoff = 100 * time.Millisecond
	client := nodes.Must(sarama.NewConsumer([]string{c.Hosts[0] + ":9092"}, config))(t)
	partition, values := nodes.Must(client.ConsumePartition(topic, 0, 0))(t), make(chan string, 1000)
	t.Cleanup(func() { _, _ = partition.Close(), client.Close() })
	go func() {
		for {
			select {
			case m := <-partition.Messages():
				if m != nil {
					values <- string(m.Value)
				}
			case err := <-partition.Errors():
				values <- fmt.Sprint(err)
			case <-t.Context().Done():
				return
			}
		}
	}()
	return values
}

func expectOffsets(t *testing.T, client *kgo.Client, topic string, want map[int64]int64) {
	t.Helper()
	for timestamp, offset := range want {
		poller.Eventually(t, func() error {
			q := kmsg.NewPtrListOffsetsRequest()
			q.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic,
				Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: timestamp, CurrentLeaderEpoch: -1}}}}
			r, err := q.RequestWith(t.Context(), client)
			if err != nil {
				return err
			}
			if p := r.Topics[0].Partitions[0]; p.Offset != offset || p.ErrorCode != 0 {
				return fmt.Errorf("ListOffsets %d in %s: got offset %d and error code %d, want %d", timestamp, topic, p.Offset, p.ErrorCode, offset)
			}
			return nil
		})
	}
}

func setConfigs(t *testing.T, client *kgo.Client, kind kmsg.ConfigResourceType, name string, pairs ...string) {
	t.Helper()
	q := kmsg.NewPtrIncrementalAlterConfigsRequest()
	q.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kind, ResourceName: name}}
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		q.Resources[0].Configs = append(q.Resources[0].Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value})
	}
	check(t, kerr.ErrorForCode(nodes.Must(q.RequestWith(t.Context(), client))(t).Resources[0].ErrorCode))
}

func (c cluster) kafka(t *testing.T) {
	const topic, end = "orders", 33 // three transactions of ten records and a marker
	ctx, client := t.Context(), c.kafkaClient(t)
	admin := kadm.NewClient(client)
	nodes.Must(admin.CreateTopic(ctx, 1, 3, map[string]*string{"remote.storage.enable": new("true"), "local.retention.ms": new("0"),
		"remote.log.delete.on.disable": new("true")}, topic))(t)
	nodes.Must(admin.CreateTopic(ctx, 1, 3, nil, "live"))(t)
	expectOffsets(t, client, topic, map[int64]int64{-4: 0, -5: -1, -6: 0})
	expectOffsets(t, client, "live", map[int64]int64{-4: 0, -5: -1, -6: -1})

	producer := c.kafkaClient(t, kgo.TransactionalID("writer"), kgo.DefaultProduceTopic(topic))
	stamps := map[string]int64{}
	for _, name := range []string{"first", "aborted", "last"} {
		stamps[name] = nextMillisecond()
		check(t, producer.BeginTransaction())
		var records []*kgo.Record
		for _, value := range numbered(name, 10) {
			records = append(records, kgo.StringRecord(value))
		}
		check(t, producer.ProduceSync(ctx, records...).FirstErr())
		check(t, producer.EndTransaction(ctx, name != "aborted"))
		expectOffsets(t, client, topic, map[int64]int64{-4: int64(11 * len(stamps))})
	}
	committed := slices.Concat(numbered("first", 10), numbered("last", 10))
	expectOffsets(t, client, topic, map[int64]int64{-2: 0, -5: end - 1, -6: end})
	setConfigs(t, client, kmsg.ConfigResourceTypeGroupConfig, "workers", "share.auto.offset.reset=by_duration:PT1H",
		"share.isolation.level=read_committed")
	check(t, client.ProduceSync(ctx, &kgo.Record{Topic: "live", Value: []byte("live")}).FirstErr())
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, 0, -1)
	check(t, admin.CommitAllOffsets(ctx, "idle", offsets))

	c.bucket.RemoveBucket()
	fromStart := kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(0)}, "live": {0: kgo.NewOffset().At(0)}})
	plain := c.consumeKafka(t, fromStart, kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	old := c.consumeOldKafka(t, topic)
	shared := c.consumeKafka(t, kgo.ShareGroup("workers"), kgo.ConsumeTopics(topic, "live"))
	expect(t, "the other topic", plain, []string{"live"})
	expect(t, "the share group's other topic", shared, []string{"live"})
	c.expectOutage(t, "kafka", topic)
	poller.Await(t, "the age of a remote backlog", func() error {
		out, err := c.trine("group", "describe", "idle", "--json")
		if err == nil && !strings.Contains(out, `"lag_ms"`) {
			err = fmt.Errorf("got %s", out)
		}
		return err
	})

	c.heal(t)
	expect(t, "franz-go", plain, committed)
	expect(t, "sarama", old, committed)
	expect(t, "the share group", shared, committed)
	expectOffsets(t, client, topic, map[int64]int64{0: 0, stamps["aborted"]: 11, stamps["last"]: 22})
	c.expectHistory(t, "kafka", topic, committed)

	nodes.Must(c.trine("stream", "share", "kafka/"+topic, "--with", "amqp,rocketmq"))(t)
	expect(t, "AMQP 0-9-1", c.consumeAMQP(t, topic, "first"), committed)
	var inbox nodes.Inbox
	c.RocketConsumer(t, "sharers", topic, consumer.MessageSelector{}, &inbox, nil)
	inbox.Await(t, committed...)

	offsets = nil
	offsets.AddOffset(topic, 0, 25, -1)
	check(t, nodes.Must(admin.DeleteRecords(ctx, offsets))(t).Error())
	expectOffsets(t, client, topic, map[int64]int64{-2: 25, 0: 25, -4: end})
	expect(t, "after DeleteRecords", c.consumeKafka(t, kgo.ConsumeTopics(topic)), committed[13:])

	setConfigs(t, client, kmsg.ConfigResourceTypeTopic, topic, "remote.storage.enable=false")
	expectOffsets(t, client, topic, map[int64]int64{-2: end, -5: -1, -6: -1})
	check(t, client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("local")}).FirstErr())
	expect(t, "after turning tiering off", plain, []string{"local"})
}
