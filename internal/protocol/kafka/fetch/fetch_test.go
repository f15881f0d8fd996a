package fetch

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/failover"
	"trine/internal/protocol/kafka/kafkatest"
	"trine/internal/protocol/kafka/produce"
	"trine/internal/protocol/kafka/producers"
)

func TestFetchReturnsTheStoredBatchAndAnErrorForEachOtherPartition(t *testing.T) {
	node := kafkatest.NewNode(t)
	node.Create("t")
	var builder record.Builder
	builder.Reset(0, -1, node.Now().Wall)
	builder.Add(&core.Record{Stamp: -1, Value: []byte("first")})
	producer := &produce.Service{Config: produce.Config{Node: node.Node, Topics: node.Topics.Registry, Expiry: producers.NewExpiry(node.Node, node.Settings)}}
	kafkatest.Send[*kmsg.ProduceResponse](node, conn.HandleRaw(kmsg.Produce, conn.Versions{Max: 8}, producer.Produce),
		&kmsg.ProduceRequest{Version: 8, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
			{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: builder.Finish()}}}}})

	s := &Service{Config: Config{Node: node.Node, Topics: node.Topics.Registry, Failovers: failover.NewTracker(node.Node)}}
	req := &kmsg.FetchRequest{Version: 6, ReplicaID: -1, MaxBytes: 1 << 20, Topics: []kmsg.FetchRequestTopic{
		{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: 1 << 20}, {Partition: 1}}}}}
	got := kafkatest.Send[*kmsg.FetchResponse](node, conn.HandleRaw(kmsg.Fetch, conn.Versions{Max: 6}, s.Fetch), req).Topics[0].Partitions
	if !bytes.Contains(got[0].RecordBatches, []byte("first")) || got[0].HighWatermark != 1 || got[1].ErrorCode != errcode.UnknownTopicOrPartition {
		t.Errorf("got %+v", got)
	}
}
