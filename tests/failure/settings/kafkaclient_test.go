package settings

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var kafkaTopic = &kind{
	stream: func(o *object) string { return "kafka/" + o.name + "/0" },
	write:  func(o *object, body string) error { return o.produce(kgo.KeyStringRecord(unique(), body)) },
	firstOffset: func(o *object) int64 {
		offsets := must(o.admin().ListStartOffsets(o.ctx, o.name))
		check(offsets.Error())
		return offsets[o.name][0].Offset
	},
}

// newKafka returns a client that ends with the attempt.
func (o *object) newKafka(options ...kgo.Opt) *kgo.Client {
	client := must(kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(o.cluster.Address(clientNode, "kafka")), kgo.DefaultProduceTopic(o.name), kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(250 * time.Millisecond), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
	}, options...)...))
	context.AfterFunc(o.ctx, client.Close)
	return client
}

func (o *object) kafka() *kgo.Client {
	if o.kafkaClient == nil {
		o.kafkaClient = o.newKafka(kgo.DisableIdempotentWrite())
	}
	return o.kafkaClient
}

func (o *object) kafkaBroker(node int) *kgo.Broker {
	return o.newKafka(kgo.SeedBrokers(o.cluster.Address(node, "kafka"))).SeedBrokers()[0]
}

func (o *object) admin() *kadm.Client { return kadm.NewClient(o.kafka()) }

func (o *object) produce(record *kgo.Record) error {
	record.Topic = o.name
	return o.kafka().ProduceSync(o.ctx, record).FirstErr()
}

// readFrom returns the first record at or after an offset.
func (o *object) readFrom(offset int64) *kgo.Record {
	client := o.newKafka(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{o.name: {0: kgo.NewOffset().At(offset)}}))
	defer client.Close()
	return o.poll(client)[0]
}

// poll waits for at least one record.
func (o *object) poll(client *kgo.Client) (records []*kgo.Record) {
	for len(records) == 0 {
		fetches := client.PollFetches(o.ctx)
		check(fetches.Err())
		records = fetches.Records()
	}
	return records
}

func (o *object) partition() kadm.PartitionDetail {
	topic := must(o.admin().Metadata(o.ctx, o.name)).Topics[o.name]
	check(topic.Err)
	return topic.Partitions[0]
}

func kafkaError(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err != nil && message != nil {
		return fmt.Errorf("%w: %s", err, *message)
	}
	return err
}

func createKafkaTopic(o *object, settings values) {
	replicas := []int32{1, 2, 3}
	if o.row.probe.phase == staleNode {
		replicas = []int32{1, 2}
	}
	topic := kmsg.CreateTopicsRequestTopic{Topic: o.name, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}}}
	for name, value := range settings {
		if value != nil {
			topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: new(o.text(value))})
		}
	}
	request := kmsg.CreateTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}}
	result := must(request.RequestWith(o.ctx, o.kafka())).Topics[0]
	if result.ErrorCode != kerr.TopicAlreadyExists.Code { // an earlier attempt may have created it
		check(kafkaError(result.ErrorCode, result.ErrorMessage))
	}
}

func (o *object) alterConfigs(kind kmsg.ConfigResourceType, name string, settings values, validateOnly bool) error {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name}
	for name, value := range settings {
		config := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Op: kmsg.IncrementalAlterConfigOpDelete}
		if value != nil {
			config.Op, config.Value = kmsg.IncrementalAlterConfigOpSet, new(o.text(value))
		}
		resource.Configs = append(resource.Configs, config)
	}
	request := kmsg.IncrementalAlterConfigsRequest{ValidateOnly: validateOnly}
	request.Resources = append(request.Resources, resource)
	broker := o.kafkaBroker(cmp.Or(o.row.broker, adminNode)) // only a broker itself accepts changes of its own settings
	result := must(request.RequestWith(o.ctx, broker)).Resources[0]
	return kafkaError(result.ErrorCode, result.ErrorMessage)
}

// member is a member of the object's group. Unlike a client library, it sends heartbeats only on request.
type member struct {
	id                string
	epoch, intervalMs int32
}

type heartbeat func(*object, *member) error

func consumerHeartbeat(o *object, m *member) error {
	request := kmsg.ConsumerGroupHeartbeatRequest{Group: o.name, MemberID: m.id, MemberEpoch: m.epoch, RebalanceTimeoutMillis: 60_000,
		SubscribedTopicNames: []string{m.id}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
	response := must(request.RequestWith(o.ctx, o.kafka()))
	m.epoch, m.intervalMs = response.MemberEpoch, response.HeartbeatIntervalMillis
	return kafkaError(response.ErrorCode, response.ErrorMessage)
}

func shareHeartbeat(o *object, m *member) error {
	request := kmsg.ShareGroupHeartbeatRequest{GroupID: o.name, MemberID: m.id, MemberEpoch: m.epoch, SubscribedTopicNames: []string{m.id}}
	response := must(request.RequestWith(o.ctx, o.kafka()))
	m.epoch, m.intervalMs = response.MemberEpoch, response.HeartbeatIntervalMillis
	return kafkaError(response.ErrorCode, response.ErrorMessage)
}
