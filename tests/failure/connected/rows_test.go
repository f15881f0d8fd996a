//go:build full

package connected

import (
	"slices"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

// row is something that a connection holds, or an operation.
type row struct {
	name string
	test func(*cell)
}

var rows = slices.Concat(holdingRows, operationRows)

// holdingRows connect their clients before the disturbance, and check that they still work after it. Most use a flow.
// A classic queue is mirrored if its name contains "mirrored".
var holdingRows = []row{
	{"exclusive-queue", temporaryQueue(false, false, true)},
	{"transient-queue", temporaryQueue(false, false, false)},
	{"auto-delete-queue", temporaryQueue(true, true, false)},
	{"classic-queue", classicQueue},
	{"local-classic-queue", localClassicQueue},
	{"mirrored-queue", replicatedQueue(classic, nil)},
	{"quorum-queue", replicatedQueue(quorum, nil)},
	{"stream-queue", replicatedQueue(streamQueue, amqp.Table{"x-stream-offset": "first"})},
	{"publisher-without-confirms", publisherWithoutConfirms},
	{"healthy-queue", healthyQueue},
	{"exclusive-consumer-mirrored", exclusiveConsumer},
	{"single-active-consumer", singleActiveConsumer},
	{"consumer-priority", consumerPriority},
	{"unacknowledged-messages", unacknowledgedMessages},
	{"direct-reply-to", directReplyTo},
	{"amqp-transaction", amqpTransaction},
	{"connection-limit", limit("vhost-limits/%s/max-connections")},
	{"channel-limit", limit("user-limits/%s/max-channels")},
	{"shovel", shovel},
	{"federation", federation},
	{"console-session", consoleSession},

	{"amqp10-links", amqp10Links},
	{"amqp10-dynamic-queue", amqp10DynamicQueue},
	{"stomp-queue", stompQueue},
	{"stomp-topic", stompTopic},
	{"stomp-queue-policy", withLimits("%s", "drop-head", stompQueue)},
	{"stream-clients", streamClients},
	{"stream-single-active-consumer", streamSingleActiveConsumer},

	{"mqtt-persistent-session", mqttSubscription(true, "", 1)},
	{"mqtt-queue-policy", withLimits("mqtt-subscription-%s-subscriberqos1", "reject-publish", mqttSubscription(true, "", 1))},
	{"mqtt-shared-subscription", mqttSubscription(true, "$share/group/", 1)},
	{"mqtt-clean-session", mqttSubscription(false, "", 1)},
	{"mqtt-qos0", mqttSubscription(false, "", 0)},
	{"mqtt-will", mqttWill},

	{"kafka-fetch-session", fetchSession},
	{"kafka-classic-member", groupMember()},
	{"kafka-consumer-member", groupMember(kgo.ServerSideBalancer())},
	{"kafka-static-member", groupMember(kgo.InstanceID("static"))},
	{"kafka-share-session", shareSession},
	{"kafka-transaction", openTransaction},
	{"kafka-position", kafkaPosition},

	{"rocketmq-member", rocketMember},
	{"rocketmq-queue-lock", rocketQueueLock},
	{"rocketmq-transaction-check", rocketTransactionCheck},
	{"rocketmq-request-reply", rocketRequestReply},
	{"rocketmq-pop", rocketPop},
	{"rocketmq-grpc", rocketGRPC},
	{"rocketmq-position", rocketPosition},
}

// operationRows call cell.operate, which makes a change during the disturbance and probes all nodes.
var operationRows = []row{
	{"declare-queue", declareQueue},
	{"redeclare-queue", redeclareQueue},
	{"bind-queue", bindQueue},
	{"unbind-queue", unbindQueue},
	{"purge-queue", purgeQueue},
	{"delete-queue", deleteQueue},
	{"delete-exchange", deleteExchange},
	{"consume-backlog", consumeBacklog},
	{"store-stream-offset", storeStreamOffset},
	{"set-policy", setPolicy},
	{"set-password", grantLogin},
	{"delete-user", deleteUser},
	{"revoke-permission", revokePermission},
	{"list-queues", managementLists},
	{"status", statusAndLists},
	{"backup", backup},

	{"mqtt-subscribe", mqttSubscribe},
	{"mqtt-take-over", mqttTakeover},
	{"mqtt-retain", mqttRetain},

	{"kafka-create-topic", createKafkaTopic},
	{"kafka-grow-topic", growKafkaTopic},
	{"kafka-configure-topic", configureKafkaTopic},
	{"kafka-delete-topic", deleteKafkaTopic},
	{"kafka-move-partition", movePartition},
	{"kafka-join-group", joinKafkaGroup},
	{"kafka-reset-group", resetKafkaGroup},

	{"rocketmq-create-topic", createRocketTopic},
	{"rocketmq-protect-topic", protectRocketTopic},
	{"rocketmq-delete-topic", deleteRocketTopic},
	{"rocketmq-disable-group", disableRocketGroup},
	{"rocketmq-commit-offset", commitRocketOffset},
	{"rocketmq-pop-backlog", popRocketBacklog},
	{"rocketmq-reset-group", resetRocketGroup},
}
