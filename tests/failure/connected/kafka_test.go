//go:build full

package connected

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/tests/support/matrix"
	"trine/tests/support/nodes"
)

// kafka returns a client that prefers a node, and produces to the row's topic. Any goroutine may call it.
func (c *cell) kafka(node int, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(strings.Split(c.run.cluster(node).Addresses("9092", 0), ",")...),
		kgo.DefaultProduceTopic(c.name), kgo.WithLogger(kafkaLog{c})}, options...)...)
	if err != nil {
		panic(err) // the options are invalid
	}
	context.AfterFunc(c.Context(), client.Close)
	return client
}

// kafkaLog adds the library's log to the notes of a cell.
type kafkaLog struct{ c *cell }

func (kafkaLog) Level() kgo.LogLevel { return kgo.LogLevelInfo }

func (l kafkaLog) Log(_ kgo.LogLevel, message string, attributes ...any) {
	l.c.note("%s %v", message, attributes)
}

// oneNode sends all requests to one node, which a Kafka client would otherwise choose by itself.
type oneNode struct{ *kgo.Broker }

func (c *cell) oneNode(node int) oneNode {
	return oneNode{c.kafka(node, kgo.SeedBrokers(c.run.host(node)+":9092")).SeedBrokers()[0]}
}

// tryCreateTopic creates the row's topic with one partition. Without replicas, the cluster chooses three nodes.
func (c *cell) tryCreateTopic(node oneNode, replicas ...int) error {
	topic := kmsg.CreateTopicsRequestTopic{Topic: c.name, NumPartitions: 1, ReplicationFactor: 3}
	if len(replicas) > 0 {
		topic.NumPartitions, topic.ReplicationFactor = -1, -1
		topic.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: brokerIDs(replicas)}}
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(c.Context(), node)
	if err != nil {
		return err
	}
	return kafkaError(response.Topics[0].ErrorCode, kerr.TopicAlreadyExists)
}

func brokerIDs(nodes []int) (ids []int32) {
	for _, node := range nodes {
		ids = append(ids, int32(node))
	}
	return ids
}

// kafkaError returns the error of a code, unless it is the one that a repeated request gets.
func kafkaError(code int16, repeated *kerr.Error) error {
	if code == repeated.Code {
		return nil
	}
	return kerr.ErrorForCode(code)
}

func (c *cell) createTopic() { c.createTopicOn(from(c.leader)...) }

func (c *cell) createTopicOn(replicas ...int) {
	c.Helper()
	node := c.oneNode(c.leader)
	c.eventually(func() error { return c.tryCreateTopic(node, replicas...) })
}

func (c *cell) produce(client *kgo.Client, values ...string) (err error) {
	for _, value := range values {
		err = errors.Join(err, c.bounded(func() error { return client.ProduceSync(c.Context(), kgo.StringRecord(value)).FirstErr() }))
	}
	return err
}

// consumeKafka polls until the cell ends. The library reports errors, and recovers from them by itself.
func (c *cell) consumeKafka(consumer *kgo.Client, receive func(value string)) {
	for c.Context().Err() == nil {
		fetches := consumer.PollFetches(c.Context())
		if fetches.IsClientClosed() {
			return
		}
		fetches.EachError(func(_ string, _ int32, err error) { c.note("failed to poll: %v", err) })
		fetches.EachRecord(func(r *kgo.Record) { receive(string(r.Value)) })
	}
}

// kafkaFlow starts a producer and a consumer of the row's topic.
func (c *cell) kafkaFlow(options ...kgo.Opt) (*flow, *kgo.Client) {
	f, producer := c.newFlow(), c.kafka(c.client)
	// The library waits for its own timeouts before it gives up a request to a frozen node.
	f.failover = !c.run.column.frozen
	consumer := c.kafka(c.client, append(options, kgo.ConsumeTopics(c.name))...)
	go c.consumeKafka(consumer, f.receive)
	f.publish(func(body string) error { return producer.ProduceSync(c.Context(), kgo.StringRecord(body)).FirstErr() })
	return f, consumer
}

func fetchSession(c *cell) {
	c.createTopic()
	f, _ := c.kafkaFlow()
	f.verify()
}

func groupMember(options ...kgo.Opt) func(*cell) {
	return func(c *cell) {
		c.createTopic()
		var losses atomic.Int32
		f, member := c.kafkaFlow(append(slices.Clone(options), kgo.ConsumerGroup(c.name),
			kgo.OnPartitionsLost(func(context.Context, *kgo.Client, map[string][]int32) {
				if c.run.begun.Load() {
					losses.Add(1)
				}
			}))...)
		f.awaitMessages("messages") // the group's coordinator must exist before the leaders are placed
		f.verify()
		c.Await("commit", func() any { return member.CommitUncommittedOffsets(c.Timeout()) }, "ok")
		if c.run.column.gentle {
			c.Expect("lost assignments", losses.Load(), "0")
		}
	}
}

func shareSession(c *cell) {
	c.createTopic()
	nodes.ShareFromEarliest(c.T, c.kafka(c.leader, kgo.AlwaysRetryEOF()), c.name)
	f, _ := c.kafkaFlow(kgo.ShareGroup(c.name))
	f.awaitMessages("messages")
	f.verify()
}

// readAll returns a query for the values that a new consumer of the row's topic has received.
func (c *cell) readAll(options ...kgo.Opt) (values func() any, consumer *kgo.Client) {
	var received list
	consumer = c.kafka(c.run.healthy, append(options, kgo.ConsumeTopics(c.name))...)
	go c.consumeKafka(consumer, received.add)
	return func() any { return received.all() }, consumer
}

func openTransaction(c *cell) {
	c.createTopic()
	var producer *kgo.Client
	c.eventually(func() error {
		producer = c.kafka(c.client, kgo.TransactionalID(c.name), kgo.TransactionTimeout(10*time.Minute))
		return producer.BeginTransaction()
	})
	check(c, c.produce(producer, "before"))
	c.Enter(after)
	c.Expect("produce", c.produce(producer, "after"), "ok")
	c.Expect("commit", producer.EndTransaction(c.Timeout(), kgo.TryCommit), "ok")
	values, _ := c.readAll(kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	c.Await("records", values, "before, after")
}

// kafkaPosition has a group that has read an unreplicated partition, and returns when it has more records than before.
func kafkaPosition(c *cell) {
	c.createTopicOn(c.leader)
	check(c, c.produce(c.kafka(c.leader), "old", "old"))
	values, member := c.readAll(kgo.ConsumerGroup(c.name))
	c.Await("records", values, "old, old")
	c.eventually(func() error { return member.CommitUncommittedOffsets(c.Timeout()) })
	member.Close()
	c.Enter(after)
	c.Expect("produce", c.produce(c.kafka(c.leader), "1", "2", "3"), "ok")
	values, _ = c.readAll(kgo.ConsumerGroup(c.name))
	c.Await("records", values, "1, 2, 3")
}

// kafkaProbe acts on a connection to one node.
func (c *cell) kafkaProbe(act func(oneNode) error) probe {
	return func(node int) (func() error, error) {
		conn := c.oneNode(node)
		_, err := kmsg.NewPtrApiVersionsRequest().RequestWith(c.Context(), conn)
		return func() error { return act(conn) }, err
	}
}

// metadataProbe compares what a node says about the row's topic with the expected description.
func (c *cell) metadataProbe(want string, describe func(kmsg.MetadataResponseTopic) any) probe {
	return c.kafkaProbe(func(node oneNode) error {
		request := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &c.name}}}
		response, err := request.RequestWith(c.Context(), node)
		if err != nil {
			return err
		}
		topic := response.Topics[0]
		if err := kafkaError(topic.ErrorCode, kerr.UnknownTopicOrPartition); err != nil {
			return err
		}
		got := matrix.Format(describe(topic))
		return contradictedIf(got != want, "the metadata has %s instead of %s", got, want)
	})
}

func countPartitions(topic kmsg.MetadataResponseTopic) any {
	return fmt.Sprint(len(topic.Partitions), " partitions")
}

func createKafkaTopic(c *cell) {
	c.operate(operation{change: func(node int) error { return c.tryCreateTopic(c.oneNode(node)) },
		probe: c.metadataProbe("1 partitions", countPartitions)})
}

func growKafkaTopic(c *cell) {
	c.createTopic()
	c.operate(operation{probe: c.metadataProbe("2 partitions", countPartitions), change: func(node int) error {
		request := kmsg.NewPtrCreatePartitionsRequest()
		request.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: c.name, Count: 2}}
		response, err := request.RequestWith(c.Context(), c.oneNode(node))
		if err != nil {
			return err
		}
		return kafkaError(response.Topics[0].ErrorCode, kerr.InvalidPartitions)
	}})
}

func deleteKafkaTopic(c *cell) {
	c.createTopic()
	c.operate(operation{probe: c.metadataProbe("0 partitions", countPartitions), change: func(node int) error {
		request := kmsg.NewPtrDeleteTopicsRequest()
		request.TopicNames, request.Topics = []string{c.name}, []kmsg.DeleteTopicsRequestTopic{{Topic: &c.name}}
		response, err := request.RequestWith(c.Context(), c.oneNode(node))
		if err != nil {
			return err
		}
		return kafkaError(response.Topics[0].ErrorCode, kerr.UnknownTopicOrPartition)
	}})
}

func configureKafkaTopic(c *cell) {
	const setting, value = "max.message.bytes", "12345"
	c.createTopic()
	c.operate(operation{
		change: func(node int) error {
			request := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: c.name,
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: setting, Value: new(value)}}}}}
			response, err := request.RequestWith(c.Context(), c.oneNode(node))
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(response.Resources[0].ErrorCode)
		},
		probe: c.kafkaProbe(func(node oneNode) error {
			request := kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: c.name, ConfigNames: []string{setting}}}}
			response, err := request.RequestWith(c.Context(), node)
			if err == nil {
				err = kerr.ErrorForCode(response.Resources[0].ErrorCode)
			}
			if err != nil {
				return err
			}
			got := *response.Resources[0].Configs[0].Value
			return contradictedIf(got != value, "%s is %s", setting, got)
		})})
}

// offsetProbe asks the coordinator of the row's group, which it finds through a node, for the committed offset.
func (c *cell) offsetProbe(want int64) probe {
	return withoutConnection(func(node int) error {
		offsets, err := kadm.NewClient(c.kafka(node, kgo.SeedBrokers(c.run.host(node)+":9092"))).FetchOffsets(c.Context(), c.name)
		if err = errors.Join(err, offsets.Error()); err != nil {
			return err
		}
		got, _ := offsets.Lookup(c.name, 0)
		return contradictedIf(got.At != want, "the group's offset is %d", got.At)
	})
}

// joinKafkaGroup starts a group during the disturbance, which must be able to read a backlog and commit.
func joinKafkaGroup(c *cell) {
	c.createTopic()
	check(c, c.produce(c.kafka(c.leader), "backlog"))
	c.operate(operation{slow: true, probe: c.offsetProbe(1), change: func(node int) error {
		member := c.kafka(node, kgo.SeedBrokers(c.run.host(node)+":9092"), kgo.ConsumerGroup(c.name), kgo.ConsumeTopics(c.name),
			kgo.DisableAutoCommit())
		for ctx := c.Context(); ctx.Err() == nil; {
			if records := member.PollFetches(ctx).Records(); len(records) > 0 {
				return c.commitAndLeave(member, records)
			}
		}
		return c.Context().Err()
	}})
}

// commitAndLeave repeats a commit, because the next attempt of the change would find no records after one that has
// taken effect without a response.
func (c *cell) commitAndLeave(member *kgo.Client, records []*kgo.Record) error {
	for {
		err := member.CommitRecords(c.Context(), records...)
		if err == nil || !c.sleep(time.Second) {
			go member.Close()
			return err
		}
		c.note("failed to commit: %v", err)
	}
}

// resetGroup returns a change that sets the offset of the row's group to 1.
func (c *cell) resetGroup(protocol string) func(int) error {
	return c.apiChange("POST", "trine/v1/group/offsets", object{"protocol": protocol, "name": c.name, "topic": c.name, "to": "offset", "offset": 1})
}

func resetKafkaGroup(c *cell) {
	c.createTopic()
	check(c, c.produce(c.kafka(c.leader), "first", "second"))
	offsets, admin := kadm.Offsets{}, kadm.NewClient(c.kafka(c.leader))
	offsets.AddOffset(c.name, 0, 2, -1)
	c.eventually(func() error { return admin.CommitAllOffsets(c.Timeout(), c.name, offsets) })
	c.operate(operation{probe: c.offsetProbe(1), change: c.resetGroup("kafka")})
}

// movePartition changes the preferred leader.
func movePartition(c *cell) {
	c.createTopic()
	order := from(c.run.third)
	c.operate(operation{change: func(node int) error { return c.run.cluster(node).Move("kafka/"+c.name+"/0", order...) },
		probe: c.metadataProbe(fmt.Sprint(order), func(topic kmsg.MetadataResponseTopic) any { return topic.Partitions[0].Replicas })})
}
