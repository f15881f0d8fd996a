package transactions

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/kafkatest"
	"trine/internal/protocol/kafka/topics"
)

func newService(t *testing.T) (*kafkatest.Node, *Service) {
	node := kafkatest.NewNode(t)
	s := New(Config{Node: node.Node, Topics: node.Topics})
	t.Cleanup(s.Driver.Close)
	node.Observers = append(node.Observers, s.PartitionChanged)
	s.Start()
	node.Create("t")
	node.Create(topics.TransactionState)
	return node, s
}

func initProducer(node *kafkatest.Node, s *Service) (resp *kmsg.InitProducerIDResponse) {
	node.Eventually("a producer ID", func() bool {
		req := &kmsg.InitProducerIDRequest{TransactionalID: new("x"), TransactionTimeoutMillis: 60_000}
		resp = kafkatest.Call[*kmsg.InitProducerIDResponse](node, s.InitProducerID, req)
		return resp.ErrorCode == errcode.None
	})
	return resp
}

func addPartitions(node *kafkatest.Node, s *Service, producer *kmsg.InitProducerIDResponse, indexes ...int32) (codes []int16) {
	req := &kmsg.AddPartitionsToTxnRequest{Version: 2, TransactionalID: "x", ProducerID: producer.ProducerID,
		ProducerEpoch: producer.ProducerEpoch, Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: indexes}}}
	for _, p := range kafkatest.Call[*kmsg.AddPartitionsToTxnResponse](node, s.AddPartitionsToTxn, req).Topics[0].Partitions {
		codes = append(codes, p.ErrorCode)
	}
	return codes
}

func TestUnknownPartitionFailsTheWholeAddition(t *testing.T) {
	node, s := newService(t)
	got, want := addPartitions(node, s, initProducer(node, s), 0, 1), []int16{errcode.OperationNotAttempted, errcode.UnknownTopicOrPartition}
	if !slices.Equal(got, want) {
		t.Errorf("got the codes %v, want %v", got, want)
	}
}

func TestNewInstanceFencesTheEarlierOne(t *testing.T) {
	node, s := newService(t)
	earlier, later := initProducer(node, s), initProducer(node, s)
	got, want := append(addPartitions(node, s, earlier, 0), addPartitions(node, s, later, 0)...), []int16{errcode.ProducerFenced, errcode.None}
	if !slices.Equal(got, want) {
		t.Errorf("got the codes %v, want %v", got, want)
	}
}
