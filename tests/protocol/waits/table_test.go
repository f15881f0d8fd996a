//go:build full

package waits

// layout is a cluster, and the place of the client in it.
type layout struct {
	name            string
	nodes, replicas int
	remote          bool // the client is not connected to the leader of its queue
}

var layouts = [...]layout{
	{name: "one-node", nodes: 1, replicas: 1},
	{name: "one-replica-remote", nodes: 3, replicas: 1, remote: true},
	{name: "three-replicas", nodes: 3, replicas: 3},
	{name: "three-replicas-remote", nodes: 3, replicas: 3, remote: true},
}

// waits is what an operation waits for, one after another. Flushes on several nodes at once count as one.
type waits struct{ flushes, roundTrips float64 }

// table has the waits of each operation in the order of layouts. Quorum queues, streams and MQTT sessions have three
// replicas in every cluster. Kafka and RocketMQ clients always connect to the leader.
var table = []struct {
	name    string
	prepare preparation
	waits   [len(layouts)]waits
}{
	{"amqp-declare", declare, [...]waits{{1, 0}, {1, 2.5}, {1, 2}, {1, 2.5}}},
	{"amqp-confirm-classic", confirm(classic), [...]waits{{1, 0}, {1, 1}, {1, 1}, {1, 2}}},
	{"amqp-confirm-quorum", confirm(quorum), [...]waits{{1, 0}, {1, 2}, {1, 1}, {1, 2}}},
	{"amqp-confirm-stream", confirm(stream), [...]waits{{1, 0}, {1, 2}, {1, 1}, {1, 2}}},
	{"amqp-transaction", transaction, [...]waits{{1, 0}, {1, 1}, {1, 1}, {1, 2}}},

	// A new message waits only for its own flush, and not even for that on the node of its only replica.
	{"amqp-publish-and-deliver-classic", publishAndDeliver(classic), [...]waits{{0, 0}, {1, 1}, {1, 1}, {1, 2}}},
	{"amqp-publish-and-deliver-quorum", publishAndDeliver(quorum), [...]waits{{1, 0}, {1, 2}, {1, 1}, {1, 2}}},
	// In a queue with priorities, basic.get follows the commit of the connection's own message.
	{"amqp-urgent-message-classic", overtake(priorities), [...]waits{{1, 0}, {1, 2}, {1, 1}, {1, 3}}},
	{"amqp-urgent-message-quorum", overtake(quorum), [...]waits{{1, 0}, {1, 3}, {1, 1}, {1, 3}}},

	// A stored message waits for no flush.
	{"amqp-first-delivery-classic", firstDelivery(classic), [...]waits{{0, 0}, {0, 1}, {0, 0}, {0, 1}}},
	{"amqp-first-delivery-quorum", firstDelivery(quorum), [...]waits{{0, 0}, {0, 1}, {0, 0}, {0, 1}}},
	{"amqp-prefetch-1-classic", prefetchOne(classic), [...]waits{{0, 0}, {0, 1}, {0, 0}, {0, 1}}},
	{"amqp-prefetch-1-quorum", prefetchOne(quorum), [...]waits{{0, 0}, {0, 1}, {0, 0}, {0, 1}}},
	{"amqp-get-no-ack", get(classic, noAck), [...]waits{{0, 0}, {0, 1}, {0, 0}, {0, 1}}},
	{"amqp-get-and-ack-classic", get(classic, ack), [...]waits{{0, 0}, {0, 1}, {0, 0}, {0, 1}}},
	{"amqp-get-and-ack-quorum", get(quorum, ack), [...]waits{{0, 0}, {0, 1}, {0, 0}, {0, 1}}},
	{"amqp-get-and-requeue-classic", get(classic, requeue), [...]waits{{0, 0}, {0, 1}, {0, 0}, {0, 1}}},
	{"amqp-get-and-requeue-quorum", get(quorum, requeue), [...]waits{{0, 0}, {0, 1}, {0, 0}, {0, 1}}},
	{"amqp-get-and-dead-letter", get(deadLetters, reject), [...]waits{{0, 0}, {0, 1}, {0, 0}, {0, 1}}},
	{"amqp-get-and-publish-again", get(classic, publishAgain), [...]waits{{0, 0}, {0, 1}, {0, 0}, {0, 1}}},
	{"amqp10-credit-1", receiveAMQP10, [...]waits{{0, 0}, {0, 1}, {0, 0}, {0, 1}}},

	{"mqtt-publish-qos1", publishMQTT, [...]waits{{1, 0}, {1, 2}, {1, 1}, {1, 2}}},
	// The client's node has fetched the next messages in advance.
	{"mqtt-stored-message-qos1", receiveMQTT, [...]waits{{0, 0}, {0, 0}, {0, 0}, {0, 0}}},

	{"kafka-produce-acks-1", produce(leaderAck), [...]waits{{0, 0}, {0, 0}, {0, 0}, {0, 0}}},
	{"kafka-produce-acks-all", produce(allAcks), [...]waits{{1, 0}, {1, 0}, {1, 1}, {1, 1}}},
	{"kafka-produce-and-fetch", produceAndFetch, [...]waits{{1, 0}, {1, 0}, {1, 1}, {1, 1}}},
	{"kafka-commit-offset", commitOffset, [...]waits{{1, 0}, {1, 1}, {1, 1}, {1, 1}}},
	{"rocketmq-send", sendRocketMQ, [...]waits{{1, 0}, {1, 0}, {1, 1}, {1, 1}}},
}
