package kafka

import (
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
)

// TestCommittedOffsetsOfEarlierReleasesAreCompactedEarlier: once there are transactions.
func TestCommittedOffsetsOfEarlierReleasesAreCompactedEarlier(t *testing.T) {
	p := newPeer(t, Config{})
	made := make(chan error, 1)
	old := &topicPlan{newTopic: newTopic{name: offsetsTopic, partitions: 2, copies: 1, written: maps.Clone(ownSettings)}}
	old.written["segment.bytes"] = "104857600"
	delete(old.written, "delete.retention.ms")
	old.settings, _ = p.f.brokers.Now().Topic(old.written)
	p.f.putTopic(old, func(err error) { made <- err })
	if err := <-made; err != nil {
		t.Fatal(err)
	}
	p.b.Idle()
	p.f.makeOwnTopic(transactionsTopic, func(err error) { made <- err })
	if err := <-made; err != nil {
		t.Fatal(err)
	}
	p.b.Idle()
	for i := range int32(2) {
		s := p.f.topics.get(offsetsTopic).part(i).stream.Load()
		if k := s.Keep; k.SegmentBytes != 4<<20 || k.TombstoneMs != 3_600_000 || !k.Compact {
			t.Errorf("partition %d: %+v", i, k)
		}
	}
	if got := p.f.topics.get(offsetsTopic).settings.Written; !maps.Equal(got, ownSettings) {
		t.Errorf("its settings are %v", got)
	}
}

func TestMissingInternalTopicIsARetriableError(t *testing.T) {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: new(offsetsTopic)}}
	request.AllowAutoTopicCreation = true
	response, err := request.RequestWith(within(t), serve(t, Config{AutoCreate: true}).client(t))
	if err != nil {
		t.Fatal(err)
	}
	if code := response.Topics[0].ErrorCode; code != errcode.UnknownTopicOrPartition {
		t.Errorf("got error code %d, want %d", code, errcode.UnknownTopicOrPartition)
	}
}
