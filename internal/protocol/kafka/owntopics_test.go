package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/topics"
)

func TestMissingInternalTopicIsARetriableError(t *testing.T) {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: new(topics.ConsumerOffsets)}}
	request.AllowAutoTopicCreation = true
	response, err := request.RequestWith(within(t), serve(t, Config{AutoCreate: true}).client(t))
	if err != nil {
		t.Fatal(err)
	}
	if code := response.Topics[0].ErrorCode; code != errcode.UnknownTopicOrPartition {
		t.Errorf("got error code %d, want %d", code, errcode.UnknownTopicOrPartition)
	}
}
