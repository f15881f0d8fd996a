package settings

import (
	"encoding/json"
	"maps"
	"slices"

	"trine/internal/protocol/rabbitmq/operations"
)

const (
	rabbitPage = "rabbitmq/COMPATIBILITY.md"
	hourMs     = 3_600_000
)

var federationRows = []row{
	{setting: "federation-upstream", value: upstream, probe: federates},
	{setting: "federation-upstream-set", value: "all", probe: federates},
	{setting: "federation-upstream-pattern", value: "^" + upstream, probe: federates},
}

// queueRows apply to classic and quorum queues.
var queueRows = append([]row{
	{setting: "max-length", value: 2, probe: keepsTwoMessages},
	{setting: "max-length-bytes", value: 2500, probe: keepsTwoMessages},
	{setting: "overflow", value: "reject-publish", base: values{"max-length": 2}, probe: rejectsWhenFull},
	{setting: "message-ttl", value: 200, probe: expiresMessages},
	{setting: "expires", value: queueExpiry.Milliseconds(), probe: expiresWhenUnused},
	{setting: "dead-letter-exchange", value: "amq.direct", base: values{"dead-letter-routing-key": "to-$name"}, probe: deadLetters},
	{setting: "dead-letter-routing-key", value: "to-$name", base: values{"dead-letter-exchange": "amq.direct"}, probe: deadLetters},
	{setting: "dead-letter-strategy", value: "at-least-once", probe: keepsUnroutableDeadLetters,
		base: values{"dead-letter-exchange": "amq.direct", "dead-letter-routing-key": "to-$name", "overflow": "reject-publish"}},
}, federationRows...)

var classicRows = []row{
	{setting: "ha-mode", value: "all", probe: hasThreeReplicas},
	{setting: "ha-params", value: 3, other: 2, base: values{"ha-mode": "exactly"}, probe: hasThreeReplicas},
	{setting: "ha-params", value: []string{"trine@node1", "trine@node3"}, other: []string{"trine@node2", "trine@node3"},
		base: values{"ha-mode": "nodes"}, probe: hasReplicaOnFirstNode},
	{setting: "ha-promote-on-failure", value: "always", probe: electsStaleReplica,
		base: values{"ha-mode": "nodes", "ha-params": []string{"trine@node2", "trine@node1"}}},
	{setting: "trine-kind", value: "quorum", probe: hasThreeReplicas},
	{setting: "trine-min-zones", value: 3, base: values{"ha-mode": "all"}, probe: not(writableInOutage)},
}

// raftRows apply to quorum queues and streams.
var raftRows = []row{
	{setting: "trine-copies", value: 1, probe: not(hasThreeReplicas)},
	{setting: "trine-min-zones", value: 3, probe: not(writableInOutage)},
}

var quorumRows = []row{
	{setting: "delivery-limit", value: 0, probe: not(redelivers)},
	{setting: "delayed-retry-type", value: "all", base: values{"delayed-retry-min": hourMs}, probe: not(redelivers)},
	{setting: "delayed-retry-min", value: hourMs, other: 1, base: values{"delayed-retry-type": "all"}, probe: not(redelivers)},
	{setting: "delayed-retry-max", value: 1, base: values{"delayed-retry-type": "all", "delayed-retry-min": hourMs}, probe: redelivers},
	{setting: "consumer-disconnected-timeout", value: hourMs, probe: not(requeuesFromFailedNode)},
	{setting: "target-group-size", value: 5, probe: wantsFiveReplicas},
	{setting: "trine-kind", value: "classic", probe: not(hasThreeReplicas)},
}

var streamRows = []row{
	{setting: "max-age", value: "1s", probe: deletesOldest(100_000)},
	{setting: "max-length-bytes", value: 1000, probe: deletesOldest(100_000)},
	{setting: "stream-max-segment-size-bytes", value: 1 << 20, base: values{"remote-storage": true}, probe: not(uploadsLargeObjects)},
	{setting: "initial-cluster-size", value: 1, probe: not(hasThreeReplicas)},
	{setting: "remote-storage", value: true, probe: uploads},
	{setting: "local-max-age", value: "1s", base: values{"remote-storage": true}, probe: releasesUploaded},
	{setting: "local-max-length-bytes", value: 1, base: values{"remote-storage": true}, probe: releasesUploaded},
}

// commonRows apply to all types of queues.
func commonRows(t target) []row {
	return []row{
		{setting: "consumer-timeout", value: 200, probe: timesOutConsumers},
		{setting: "queue-leader-locator", value: "random", probe: spreadsNewQueues(t)},
		{setting: "queue-master-locator", value: "random", probe: spreadsNewQueues(t)},
	}
}

var ignoredPolicyKeys = []exemption{
	{settings: "queue-mode queue-version", reason: "there is one storage format", page: rabbitPage},
	{settings: "max-in-memory-length max-in-memory-bytes", reason: "memory is limited per node", page: rabbitPage},
	{settings: "stream-filter-size-bytes", reason: "filters are exact", page: rabbitPage},
	{settings: "ha-sync-mode ha-sync-batch-size", reason: "mirrors always catch up", page: rabbitPage},
	{settings: "ha-promote-on-shutdown", reason: "a shutdown promotes only in-sync mirrors", page: rabbitPage},
}

func onlyFor(types, keys string) exemption {
	return exemption{settings: keys, reason: "only for " + types, page: rabbitPage, line: "policy keys that do not apply to a queue's type"}
}

var (
	exchangeKeys   = onlyFor("exchanges", "alternate-exchange")
	classicKeys    = onlyFor("classic queues", "ha-mode ha-params ha-promote-on-failure")
	raftKeys       = onlyFor("quorum queues and streams", "trine-copies")
	federationKeys = onlyFor("exchanges, and classic and quorum queues",
		"federation-upstream federation-upstream-set federation-upstream-pattern")
	commonKeys = onlyFor("queues and streams",
		"consumer-timeout queue-leader-locator queue-master-locator max-length-bytes trine-min-zones")
	queueKeys = onlyFor("classic and quorum queues",
		"max-length overflow message-ttl expires dead-letter-exchange dead-letter-routing-key dead-letter-strategy trine-kind")
	quorumKeys = onlyFor("quorum queues",
		"delivery-limit delayed-retry-type delayed-retry-min delayed-retry-max consumer-disconnected-timeout target-group-size")
	streamKeys = onlyFor("streams",
		"max-age stream-max-segment-size-bytes initial-cluster-size remote-storage local-max-age local-max-length-bytes")
)

func policyTables() []table {
	quorum := slices.Concat(queueRows, raftRows, quorumRows)
	alternate := []row{{setting: "alternate-exchange", value: "amq.direct", probe: usesAlternateExchange}}
	return slices.Concat(
		classicQueue.tables(slices.Concat(commonRows(classicQueue), queueRows, classicRows), exchangeKeys, raftKeys, quorumKeys, streamKeys),
		quorumQueue.tables(slices.Concat(commonRows(quorumQueue), quorum), exchangeKeys, classicKeys, streamKeys),
		mqttQueue.tables(slices.Concat(commonRows(mqttQueue), quorum), exchangeKeys, classicKeys, streamKeys),
		streamQueue.tables(slices.Concat(commonRows(streamQueue), raftRows, streamRows),
			exchangeKeys, classicKeys, queueKeys, quorumKeys, federationKeys),
		exchange.tables(slices.Concat(alternate, federationRows), commonKeys, classicKeys, raftKeys, queueKeys, quorumKeys, streamKeys))
}

// tables returns one table for policies, and one with those rows that operator policies accept.
func (t target) tables(rows []row, inapplicable ...exemption) []table {
	build := func(name, resource string, keys []string, rows []row) table {
		change := func(o *object, definition values) { t.putPolicy(o, resource, definition) }
		return table{name: name + "-" + string(t), accepted: keys, rows: rows, exempt: slices.Concat(ignoredPolicyKeys, inapplicable),
			kind: t.kind(), change: change, create: func(o *object, definition values) {
				change(o, definition)
				t.declare(o)
			}}
	}
	keys, operatorKeys := operations.PolicyKeys()
	operatorRows := slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return !slices.Contains(operatorKeys, r.setting) })
	return []table{build("policy", "policies", keys, rows), build("operator-policy", "operator-policies", operatorKeys, operatorRows)}
}

// putPolicy replaces the object's own policy, or deletes it if the definition is empty.
func (t target) putPolicy(o *object, resource string, definition values) {
	path := resource + "/%2F/" + o.name
	maps.DeleteFunc(definition, func(_ string, value any) bool { return value == nil })
	if len(definition) == 0 {
		o.remove(path)
		return
	}
	policy := values{"pattern": "^(mqtt-subscription-)?$name", "apply-to": applyTo[t], "definition": definition}
	check(o.api("PUT", path, o.text(string(must(json.Marshal(policy)))), nil))
}
