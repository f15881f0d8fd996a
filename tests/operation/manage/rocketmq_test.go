//go:build full

package manage

import (
	"slices"
	"strings"
	"testing"

	"trine/internal/rocketclient"
	"trine/tests/support/nodes"
)

// The request codes with which mqadmin creates topics and reads configurations.
const (
	createTopic     = 17
	getBrokerConfig = 26
	getTopicConfig  = 351
	getGroupConfig  = 352
)

// expectStored fails unless a broker's response to one of mqadmin's requests contains all the given texts.
func expectStored(t *testing.T, node, code int, fields rocketclient.Fields, want ...string) {
	t.Helper()
	response, err := rocketclient.Call(t.Context(), cluster.Hosts[node-1]+":10911", code, fields, "")
	check(t, err)
	for _, text := range want {
		if !strings.Contains(string(response.Body), text) {
			t.Errorf("request %d: %s is missing from %s", code, text, response.Body)
		}
	}
}

// TestBrokersTopicsAndGroupsAreConfigured is not parallel, because it changes the mode of all brokers.
func TestBrokersTopicsAndGroupsAreConfigured(t *testing.T) {
	trine(t, 1, "topic", "create", "chats", "--type", "lite", "--queues", "1", "--broker", "broker-1,broker-2")
	lite := nodes.Lite{Host: cluster.Hosts[2], Topic: "chats", Group: "gateways"}
	check(t, lite.Send("session", "hello")) // at once, with gRPC, through another node
	trine(t, 2, "topic", "alter", "chats", "--broker", "broker-3")
	expectStored(t, 3, getTopicConfig, rocketclient.Fields{"topic": "chats"}, `"message.type":"LITE"`, `"writeQueueNums":1`, `"perm":6`)

	trine(t, 3, "broker", "alter", "--all", "--mode", "dledger")
	await(t, 1, `^broker-2 +dledger +3 +yes +yes +2, `, "broker", "list")
	await(t, 1, `^Replication +mode=majority replicas=3 `, "topic", "describe", "chats")
	trine(t, 2, "broker", "alter", "broker-2", "--mode", "sync", "--flush", "--promote")
	expectStored(t, 2, getBrokerConfig, nil, "brokerRole=SYNC_MASTER", "flushDiskType=SYNC_FLUSH", "trinePromote=true", "totalReplicas=2")

	trine(t, 1, "group", "create", "gateways", "--ordered", "--max-retries", "3", "--retry-delays", "2s,1m")
	trine(t, 2, "group", "alter", "gateways", "--lite-topic", "chats")
	expectStored(t, 2, getGroupConfig, rocketclient.Fields{"group": "gateways"}, `"consumeMessageOrderly":true`,
		`"retryMaxTimes":3`, `"next":[2000,60000]`, `"lite.bind.topic":"chats"`)
	check(t, lite.Subscribe("session"))
	if got, err := lite.Take(1); err != nil || !slices.Equal(got, []string{"hello"}) {
		t.Errorf("after the mode changes: got %q, %v", got, err)
	}

	trine(t, 3, "topic", "delete", "chats", "--protocol", "rocketmq")
	refused(t, 3, "not found", "topic", "describe", "chats")
}

func TestAHalfMessageIsListedAndAborted(t *testing.T) {
	t.Parallel()
	trine(t, 1, "topic", "create", "payments", "--type", "transaction", "--queues", "1", "--broker", "broker-2")
	id := cluster.SendHalfMessage(t, "cashiers", "payments", "pending")
	await(t, 1, `^rocketmq +`+id+` +open .* payments `, "transaction", "list", "--protocol", "rocketmq")
	await(t, 3, `^Producer group +cashiers$`, "transaction", "describe", id)
	trine(t, 1, "user", "create", "cashier", "--password", "x", "--tags", "monitoring")
	refused(t, 1, "administrator|cluster", "transaction", "abort", id, "--yes", "--user", "cashier:x")

	trine(t, 1, "transaction", "abort", id, "--yes")
	refused(t, 3, "no open transaction", "transaction", "describe", id)
	await(t, 1, "pending", "topic", "read", "TRANS_CHECK_MAX_TIME_TOPIC")
	await(t, 1, "No messages", "topic", "read", "payments")
}

// TestInternalTopicsDoNotBypassAccessRules reads the topics in which RocketMQ keeps the messages of other topics.
func TestInternalTopicsDoNotBypassAccessRules(t *testing.T) {
	t.Parallel()
	trine(t, 1, "topic", "create", "salaries", "--type", "transaction", "--queues", "1", "--broker", "broker-1")
	cluster.SendHalfMessage(t, "payroll", "salaries", "confidential")
	const halves, retries = "RMQ_SYS_TRANS_HALF_TOPIC", "%RETRY%payroll"
	_, err := rocketclient.Call(t.Context(), cluster.Hosts[0]+":10911", createTopic,
		rocketclient.Fields{"topic": retries, "readQueueNums": "1", "writeQueueNums": "1", "perm": "6"}, "")
	check(t, err)
	await(t, 1, "confidential", "topic", "read", halves)
	await(t, 1, "No messages", "topic", "read", retries)

	trine(t, 1, "user", "create", "reader", "--password", "x", "--tags", "management")
	trine(t, 1, "acl", "allow", "reader", "--consumer", "--topic", "*")
	trine(t, 1, "acl", "deny", "reader", "--topic", "salaries")
	for _, c := range [][2]string{{halves, "administrator tag"}, {retries, `may not read group "payroll"`}} {
		topic, reason := c[0], c[1]
		refused(t, 1, reason, "topic", "read", topic, "--user", "reader:x")
		refused(t, 1, reason, "consume", topic, "--user", "reader:x")
	}
	trine(t, 1, "acl", "allow", "reader", "--group", "payroll")
	trine(t, 1, "topic", "read", retries, "--user", "reader:x")
}
