package groups

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/kafkatest"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/topics"
)

func TestOnlyTheCoordinatorStoresOffsetsOfExistingPartitions(t *testing.T) {
	node := kafkatest.NewNode(t)
	s := New(Config{Node: node.Node, Topics: node.Topics.Registry, Settings: new(settings.GroupStore)})
	t.Cleanup(s.Close)
	node.Observers = append(node.Observers, s.PartitionChanged)
	node.Create("t")
	commit := func() []kmsg.OffsetCommitResponseTopicPartition {
		req := &kmsg.OffsetCommitRequest{Version: 7, Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: 0, Offset: 5}, {Partition: 1}}}}}
		return kafkatest.Call[*kmsg.OffsetCommitResponse](node, s.OffsetCommit, req).Topics[0].Partitions
	}
	offset := func() int64 {
		req := &kmsg.OffsetFetchRequest{Version: 5, Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
		return kafkatest.Call[*kmsg.OffsetFetchResponse](node, s.OffsetFetch, req).Topics[0].Partitions[0].Offset
	}
	if got := commit(); got[0].ErrorCode != errcode.NotCoordinator || got[1].ErrorCode != errcode.UnknownTopicOrPartition {
		t.Fatalf("without a coordinator: got %+v", got)
	}
	node.Create(topics.ConsumerOffsets)
	node.Eventually("a successful commit", func() bool { return commit()[0].ErrorCode == errcode.None })
	if got := offset(); got != 5 {
		t.Errorf("got offset %d, want 5", got)
	}
	s.TopicDeleted("t")
	node.Eventually("the deletion of the offset", func() bool { return offset() == -1 })
}
