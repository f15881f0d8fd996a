//go:build full

package copies

import "slices"

// row is one kind of state. Its test builds the state, calls cell.copy, and checks the state with cell.Expect or
// cell.Await.
type row struct {
	name     string
	protocol protocol
	test     func(*cell)
}

// protocol determines which migrations apply to a row.
type protocol int

const (
	kafka protocol = iota + 1
	rabbitMQ
	rocketMQ
	mqtt // for the state that RabbitMQ does not have in queues and bindings
	several
)

var rows = slices.Concat(slowRows, quickRows)

// slowRows build their state first. Otherwise, the state of the other rows would always be idle and in a checkpoint.
var slowRows = []row{
	{"compaction", kafka, compaction},
}

// A queue is a mirrored classic queue if its name contains "classic", and otherwise a quorum queue.
var quickRows = []row{
	{"idempotent-retry", kafka, idempotentRetry},
	{"running-producer", kafka, runningProducer},
	{"producer-of-target", kafka, producerOfTarget},
	{"finished-transactions", kafka, finishedTransactions},
	{"open-transaction", kafka, openTransaction},
	{"fenced-producer", kafka, fencedProducer},
	{"deleted-records", kafka, deletedRecords},
	{"quiet-partition", kafka, quietPartition},
	{"group-offsets", kafka, groupOffsets},
	{"running-consumer", kafka, runningConsumer},
	{"share-group", kafka, shareGroup},
	{"tiered-topic", kafka, tieredTopic},

	{"acknowledgments-quorum", rabbitMQ, acknowledgments},
	{"acknowledgments-classic", rabbitMQ, acknowledgments},
	{"routed-message", rabbitMQ, routedMessage},
	{"queue-creator", several, queueCreator}, // a migration declares the queue anew
	{"priorities-quorum", rabbitMQ, priorities},
	{"priorities-classic", rabbitMQ, priorities},
	{"ttl-quorum", rabbitMQ, messageTTL},
	{"ttl-classic", rabbitMQ, messageTTL},
	{"ttl-of-queue", rabbitMQ, queueTTL},
	{"ttl-removed", rabbitMQ, removedTTL},
	{"backlog-before-ttl", rabbitMQ, backlogBeforeTTL},
	{"length-limit-quorum", rabbitMQ, lengthLimit},
	{"length-limit-classic", rabbitMQ, lengthLimit},
	{"active-consumer-quorum", rabbitMQ, singleActiveConsumer},
	{"active-consumer-classic", rabbitMQ, singleActiveConsumer},
	{"delivery-count", rabbitMQ, deliveryCount},
	{"returned-messages", rabbitMQ, returnedMessages},
	{"delayed-retry", rabbitMQ, delayedRetry},
	{"delayed-exchange", rabbitMQ, delayedExchange},
	{"recent-history", rabbitMQ, recentHistory},
	{"dead-letters-without-route", rabbitMQ, deadLettersWithoutRoute},
	{"dead-letters-for-full-queue", rabbitMQ, deadLettersForFullQueue},
	{"stream-offsets", rabbitMQ, streamOffsets},
	{"stream-deduplication", rabbitMQ, streamDeduplication},
	{"stream-tiered", rabbitMQ, tieredStream},

	{"rocketmq-offsets", rocketMQ, rocketOffsets},
	{"rocketmq-forbidden-topic", rocketMQ, forbiddenTopic},
	{"rocketmq-retries", rocketMQ, rocketRetries},
	{"rocketmq-delays", rocketMQ, rocketDelays},
	{"rocketmq-half-messages", rocketMQ, halfMessages},
	{"rocketmq-pop", rocketMQ, popConsumption},
	{"rocketmq-ordered", rocketMQ, orderedConsumption},
	{"rocketmq-lite-topics", rocketMQ, liteTopics},
	{"rocketmq-tiered", rocketMQ, tieredRocketTopic},

	{"stomp-durable-subscription", rabbitMQ, stompDurableSubscription},
	{"mqtt-stomp-federation", several, topicsThroughFederation},
	{"mqtt-stomp-shovel", several, topicsThroughShovel},
	{"mqtt-imported-session", rabbitMQ, mqttImportedSession},
	{"mqtt-session", rabbitMQ, mqttSession},
	{"mqtt-shared-subscription", mqtt, mqttSharedSubscription},
	{"mqtt-expiry", mqtt, mqttExpiry},
	{"mqtt-retained", mqtt, mqttRetained},
	{"mqtt-will", mqtt, mqttWill},
	{"mqtt-delayed-will", mqtt, mqttDelayedWill},
	{"mqtt-exactly-once", mqtt, mqttExactlyOnce},

	{"mqtt-policy-delivery-limit", mqtt, deliveryLimitPolicy(mqttSubscriber)},
	{"mqtt-policy-drop-head", mqtt, dropHeadPolicy(mqttSubscriber)},
	{"mqtt-policy-reject-publish", mqtt, rejectPublishPolicy(mqttSubscriber)},
	{"mqtt-policy-ttl", mqtt, ttlPolicy(mqttSubscriber)},
	{"mqtt-policy-retained", mqtt, mqttRetainedBeyondLimit},
	{"mqtt-policy-refused", mqtt, mqttRefusedMessage},
	{"stomp-policy-delivery-limit", several, deliveryLimitPolicy(stompSubscriber)},
	{"stomp-policy-drop-head", several, dropHeadPolicy(stompSubscriber)},
	{"stomp-policy-reject-publish", several, rejectPublishPolicy(stompSubscriber)},
	{"stomp-policy-reject-publish-dlx", several, lengthPolicy(stompSubscriber, "reject-publish-dlx", "a, b", "a, b", "-, c, d")},
	{"stomp-policy-ttl", several, ttlPolicy(stompSubscriber)},

	{"shared-topic", several, sharedTopic},
}
