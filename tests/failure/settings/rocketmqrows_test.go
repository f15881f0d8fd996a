package settings

import "trine/internal/protocol/rocketmq/admin"

const rocketPage = "rocketmq/COMPATIBILITY.md"

// A broker's setting cannot be removed, so these rows restore the default. Rows that share a broker must be independent.
var rocketBrokerRows = []row{
	{setting: "flushDiskType", value: "SYNC_FLUSH", other: "ASYNC_FLUSH", probe: flushesEachWrite, broker: spareBroker},

	{batch: 1, broker: 1, setting: "trinePromote", value: true, other: false, probe: replacesFailedMaster,
		base: values{"trineMode": "sync", "totalReplicas": 3}},
	{batch: 1, broker: 2, setting: "trineMinZones", value: 3, other: 1, base: values{"trineMode": "dledger"}, probe: not(writableInOutage)},
	{batch: 1, broker: 3, setting: "brokerRole", value: "SYNC_MASTER", other: "ASYNC_MASTER", probe: reportsMissingSlave},
	{batch: 2, broker: 1, setting: "totalReplicas", value: 3, other: 2, base: values{"trineMode": "async"}, probe: hasThreeReplicas},
	{batch: 2, broker: 2, setting: "trineMode", value: "dledger", other: "single", probe: hasThreeReplicas},
	{batch: 2, broker: 3, setting: "enableDLegerCommitLog", value: true, probe: flushesEachWrite,
		base: values{"trineMode": "async", "flushDiskType": "ASYNC_FLUSH"}},

	{batch: 1, broker: 1, setting: "maxMessageSize", value: 5000, other: 4 << 20, probe: rejectsLargeMessages},
	{batch: 1, broker: 2, setting: "messageDelayLevel", value: "1h", other: "1s 5s", probe: not(deliversFirstLevel)},
	{batch: 1, broker: 3, setting: "timerMaxDelaySec", value: 60, other: 259_200, probe: rejectsLongDelays},
	{batch: 1, broker: 3, setting: "rejectTransactionMessage", value: true, other: false, probe: rejectsTransactions},
	{batch: 2, broker: 1, setting: "fileReservedTime", value: 1, other: 72, probe: retainsForAnHour},
	{batch: 2, broker: 1, setting: "transactionTimeOut", value: 0, other: hourMs, probe: checksTransaction(1)},
	{batch: 2, broker: 2, setting: "transactionCheckInterval", value: 200, other: 30_000, probe: checksTransaction(2),
		base: values{"transactionTimeOut": 0}},
	{batch: 2, broker: 3, setting: "transactionCheckMax", value: 1, other: 15, probe: not(checksTransaction(2)),
		base: values{"transactionTimeOut": 0, "transactionCheckInterval": 200}},
}

var rocketTopicRows = []row{
	{setting: "readQueueNums", value: 2, probe: routeHas(`"readQueueNums":2`)},
	{setting: "writeQueueNums", value: 2, probe: routeHas(`"writeQueueNums":2`)},
	{setting: "topicSysFlag", value: 1, probe: routeHas(`"topicSysFlag":1`)},
	{setting: "perm", value: 2, probe: rejectsPulls},
	{setting: "message.type", value: "LITE", probe: acceptsLiteMessages},
	{setting: "cleanup.policy", value: "COMPACTION", probe: requiresKeys},
	{setting: "reserve.time", value: 1, probe: retainsForAnHour},
	{setting: "remote.storage.enable", value: true, probe: uploads},
	{setting: "local.retention.ms", value: 1, base: tiered, probe: releasesUploaded},
	{setting: "local.retention.bytes", value: 1, base: tiered, probe: releasesUploaded},
	{setting: "lite.topic.expiration", value: 15, base: values{"message.type": "LITE"}, probe: reportsLiteExpiration},
}

var liteGroup = values{"lite.bind.topic": "$name"}

var rocketGroupRows = []row{
	{setting: "consumeEnable", value: false, probe: rejectsPulls},
	{setting: "consumeBroadcastEnable", value: false, probe: rejectsBroadcasting},
	{setting: "consumeMessageOrderly", value: true, probe: ordersConsumers},
	{setting: "retryMaxTimes", value: 1, probe: deadLettersThirdRetry},
	{setting: "retryQueueNums", value: 0, probe: deadLettersThirdRetry},
	{setting: "groupRetryPolicy", value: values{"type": "EXPONENTIAL"}, probe: backsOffExponentially},
	{setting: "notifyConsumerIdsChangedEnable", value: false, probe: not(notifiesMembers)},
	{setting: "priority.factor", value: 0, probe: not(popsByPriority)},
	{setting: "lite.bind.topic", value: "$name", probe: acceptsLiteSubscribers},
	{setting: "lite.sub.model", value: "Exclusive", base: liteGroup, probe: not(keepsEarlierSubscriber)},
	{setting: "lite.sub.wildcard", value: true, base: liteGroup, probe: deliversWithoutSubscription},
	{setting: "lite.sub.client.quota", value: 1, base: liteGroup, probe: rejectsSecondSubscription},
	{setting: "lite.sub.reset.offset.unsubscribe", value: true, base: liteGroup, probe: rewindsForNextSubscriber(true)},
	{setting: "lite.sub.reset.offset.exclusive", value: true, probe: rewindsForNextSubscriber(false),
		base: values{"lite.bind.topic": "$name", "lite.sub.model": "Exclusive"}},
}

var ignoredRocketSettings = []exemption{
	{page: rocketPage, settings: "topicFilterType queue.type", reason: "all topics have the same storage format and filters"},
	{page: rocketPage, settings: "order", reason: "the NameServer's order configuration applies instead"},
	{page: rocketPage, settings: "brokerId whichBrokerWhenConsumeSlowly", reason: "the broker chooses the replica for a consumer"},
	{page: rocketPage, settings: "consumeFromMinEnable groupSysFlag consumeTimeoutMinute", reason: "they are only stored for tools"},
	{page: rocketPage, settings: "lite.sub.client.max.event.cnt", reason: "it tunes RocketMQ's dispatcher"},
}

func rocketTables() []table {
	broker, topic, group := admin.SettingNames()
	return []table{
		{name: "rocketmq-broker", accepted: broker, rows: rocketBrokerRows, kind: rocketTopic, change: updateRocketBroker,
			create: func(o *object, settings values) {
				updateRocketBroker(o, settings)
				putRocketTopic(o, nil)
			}},
		{name: "rocketmq-topic", accepted: topic, rows: rocketTopicRows, exempt: ignoredRocketSettings, kind: rocketTopic,
			create: putRocketTopic, change: putRocketTopic},
		{name: "rocketmq-group", accepted: group, rows: rocketGroupRows, exempt: ignoredRocketSettings, kind: rocketTopic,
			create: createRocketGroup, change: putRocketGroup},
	}
}
