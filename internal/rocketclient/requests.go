package rocketclient

import (
	"fmt"
	"strconv"
	"time"
)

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
	GetConsumerList      = 38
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

// ConsumerHeartbeat returns the body of a Heartbeat request of a push consumer that subscribes to one topic.
func ConsumerHeartbeat(clientID, group, topic string) []byte {
	return fmt.Appendf(nil, `{"clientID":%q,"producerDataSet":[],"consumerDataSet":[{"groupName":%q,`+
		`"consumeType":"CONSUME_PASSIVELY","messageModel":"CLUSTERING","consumeFromWhere":"CONSUME_FROM_LAST_OFFSET",`+
		`"subscriptionDataSet":[{"topic":%q,"subString":"*","expressionType":"TAG","subVersion":1}]}]}`, clientID, group, topic)
}

// SendFields returns the fields of a SendMessage request that waits until the message is stored.
func SendFields(group, topic string, queue int) Fields {
	return Fields{"producerGroup": group, "topic": topic, "defaultTopic": "TBW102", "defaultTopicQueueNums": "1",
		"queueId": strconv.Itoa(queue), "sysFlag": "0", "flag": "0",
		"bornTimestamp": strconv.FormatInt(time.Now().UnixMilli(), 10), "properties": "WAIT\x01true\x02"}
}

// PullFields returns the fields of a PullMessage request that commits offset, and waits up to suspend for messages.
func PullFields(group, topic string, queue int, offset int64, suspend time.Duration) Fields {
	at := strconv.FormatInt(offset, 10)
	return Fields{"consumerGroup": group, "topic": topic, "queueId": strconv.Itoa(queue), "queueOffset": at, "commitOffset": at,
		"maxMsgNums": strconv.Itoa(pullBatch), "suspendTimeoutMillis": strconv.FormatInt(suspend.Milliseconds(), 10),
		"sysFlag":      "7", // commit the offset, wait for messages, and use the subscription in this request
		"subscription": "*", "expressionType": "TAG", "subVersion": "0"}
}
