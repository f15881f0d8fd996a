package settings

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/sharegroup/inflight"
)

// Probes for the limits of a share group.
var (
	deliversThreeTimes = quickly(func(o *object) bool {
		s := o.newShareSession(2)
		for range 2 {
			check(s.acknowledge(s.acquire(1).FirstOffset, inflight.Release))
		}
		return s.acquire(1).DeliveryCount == 3
	})

	locksManyRecords = quickly(func(o *object) bool { return o.newShareSession(150).acquire(150).LastOffset >= 100 })

	renewsLocks = quickly(func(o *object) bool {
		s := o.newShareSession(1)
		return !failsWith(s.acknowledge(s.acquire(1).FirstOffset, inflight.Renew), kerr.InvalidRecordState)
	})
)

// shareSession reads a new topic for the object's share group. Unlike a client library, it does not fetch ahead.
type shareSession struct {
	o      *object
	leader *kgo.Broker
	topic  [16]byte
	member member
	epoch  int32
}

func (o *object) newShareSession(records int) *shareSession {
	topic := o.sibling()
	createKafkaTopic(topic, nil)
	batch := make([]*kgo.Record, records)
	for i := range batch {
		batch[i] = &kgo.Record{Topic: topic.name}
	}
	check(o.kafka().ProduceSync(o.ctx, batch...).FirstErr())
	s := &shareSession{o: o, leader: o.kafkaBroker(int(topic.partition().Leader)), member: member{id: unique()}}
	o.await("an assignment", func() bool {
		request := kmsg.ShareGroupHeartbeatRequest{GroupID: o.name, MemberID: s.member.id, MemberEpoch: s.member.epoch,
			SubscribedTopicNames: []string{topic.name}}
		response := must(request.RequestWith(o.ctx, o.kafka()))
		check(kafkaError(response.ErrorCode, response.ErrorMessage))
		s.member.epoch = response.MemberEpoch
		if response.Assignment == nil || len(response.Assignment.TopicPartitions) == 0 {
			return false
		}
		s.topic = response.Assignment.TopicPartitions[0].TopicID
		return true
	})
	return s
}

// acquire waits for up to a number of records, and returns their last range.
func (s *shareSession) acquire(records int32) kmsg.ShareFetchResponseTopicPartitionAcquiredRecord {
	const recordLimitMode = 1
	for {
		request := kmsg.ShareFetchRequest{MaxWaitMillis: 1000, MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: records, BatchSize: records,
			ShareAcquireMode: recordLimitMode}
		acquired := s.send(request).AcquiredRecords
		if len(acquired) > 0 {
			return acquired[len(acquired)-1]
		}
	}
}

func (s *shareSession) acknowledge(offset int64, kind int8) error {
	batch := acknowledgment{FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{kind}}
	result := s.send(kmsg.ShareFetchRequest{IsRenewAck: kind == inflight.Renew}, batch)
	return kafkaError(result.AcknowledgeErrorCode, result.AcknowledgeErrorMessage)
}

type acknowledgment = kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch

func (s *shareSession) send(request kmsg.ShareFetchRequest, batches ...acknowledgment) (result kmsg.ShareFetchResponseTopicPartition) {
	request.GroupID, request.MemberID, request.ShareSessionEpoch = &s.o.name, &s.member.id, s.epoch
	request.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: s.topic,
		Partitions: []kmsg.ShareFetchRequestTopicPartition{{AcknowledgementBatches: batches}}}}
	response := must(request.RequestWith(s.o.ctx, s.leader))
	check(kafkaError(response.ErrorCode, response.ErrorMessage))
	s.epoch++
	if len(response.Topics) > 0 {
		result = response.Topics[0].Partitions[0]
	}
	check(kafkaError(result.ErrorCode, result.ErrorMessage))
	return result
}
