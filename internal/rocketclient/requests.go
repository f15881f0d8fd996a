package rocketclient

import "strconv"

// Request codes.
const (
	SendMessage          = 10
	PullMessage          = 11
	QueryConsumerOffset  = 14
	UpdateConsumerOffset = 15
	CreateTopic          = 17
	UpdateBrokerConfig   = 25
	GetBrokerRuntimeInfo = 28
	GetMaxOffset         = 30
	GetMinOffset         = 31
	Heartbeat            = 34
	GetRoute             = 105
	UpdateGroup          = 200
	SendMessageV2        = 310
	SendBatchMessage     = 320
	GetTopicConfig       = 351
)

// TopicFields returns the fields of a CreateTopic request for a readable and writable topic.
func TopicFields(topic string, queues int) Fields {
	n := strconv.Itoa(queues)
	return Fields{"topic": topic, "defaultTopic": "TBW102", "readQueueNums": n, "writeQueueNums": n, "perm": "6",
		"topicFilterType": "SINGLE_TAG", "topicSysFlag": "0", "order": "false"}
}
