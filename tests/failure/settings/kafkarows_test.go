package settings

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	kafka "trine/internal/protocol/kafka/settings"
)

const kafkaPage = "kafka/COMPATIBILITY.md"

// kafkaGroupLimits let groups have short timeouts.
const kafkaGroupLimits = "group.consumer.min.heartbeat.interval.ms=100,group.consumer.min.session.timeout.ms=1000," +
	"group.share.min.heartbeat.interval.ms=100,group.share.min.session.timeout.ms=1000"

var (
	// The rows for compaction set flush.ms. With the default flush, a node begins a compaction only once per minute.
	compactsEagerly = values{"cleanup.policy": "compact", "segment.ms": 100, "min.cleanable.dirty.ratio": 0, "flush.ms": hourMs}
	tiered          = values{"remote.storage.enable": true}
)

// kafkaTopicRows also test the broker's default for each setting that has one.
var kafkaTopicRows = []row{
	{setting: "cleanup.policy", value: "compact", base: values{"segment.ms": 100, "min.cleanable.dirty.ratio": 0, "flush.ms": hourMs},
		probe: compacts},
	{setting: "compression.type", value: "gzip", probe: compresses},
	{setting: "delete.retention.ms", value: 0, base: compactsEagerly, probe: deletesTombstones},
	{setting: "flush.messages", value: 1, base: values{"flush.ms": hourMs}, probe: flushesEachWrite},
	{setting: "flush.ms", value: 100, base: values{"flush.messages": 1_000_000}, probe: flushesSoon},
	{setting: "local.retention.bytes", value: 1, base: tiered, probe: releasesUploaded},
	{setting: "local.retention.ms", value: 1, base: tiered, probe: releasesUploaded},
	{setting: "max.compaction.lag.ms", value: 100, base: values{"cleanup.policy": "compact", "flush.ms": hourMs}, probe: compacts},
	{setting: "max.message.bytes", value: 5000, probe: rejectsLargeRecords},
	{setting: "message.timestamp.after.max.ms", value: 3 * hourMs, probe: not(rejectsTimestamp(2 * time.Hour))},
	{setting: "message.timestamp.before.max.ms", value: 24 * hourMs, probe: rejectsTimestamp(-48 * time.Hour)},
	{setting: "message.timestamp.type", value: "LogAppendTime", probe: replacesTimestamps},
	{setting: "min.cleanable.dirty.ratio", value: 0, base: values{"cleanup.policy": "compact", "segment.ms": 100, "flush.ms": hourMs},
		probe: compactsSmallChanges},
	{setting: "min.compaction.lag.ms", value: hourMs, base: compactsEagerly, probe: not(compacts)},
	{setting: "min.insync.replicas", value: 3, probe: not(writableInOutage)},
	{setting: "remote.log.copy.disable", value: true, base: tiered, probe: not(uploads)},
	{setting: "remote.log.delete.on.disable", value: true, base: tiered, probe: mayDisableTiering},
	{setting: "remote.storage.enable", value: true, base: values{"remote.log.delete.on.disable": true}, probe: uploads},
	{setting: "retention.bytes", value: 1, base: values{"segment.bytes": 1 << 20}, probe: deletesOldest(600_000)},
	{setting: "retention.ms", value: 1000, base: values{"segment.ms": 100}, probe: deletesOldest(10)},
	{setting: "segment.bytes", value: 1 << 20, base: values{"retention.bytes": 1, "flush.ms": hourMs}, probe: deletesOldest(600_000)},
	{setting: "segment.ms", value: 100, base: values{"cleanup.policy": "compact", "min.cleanable.dirty.ratio": 0, "flush.ms": hourMs},
		probe: compacts},
	{setting: "trine.min.zones", value: 3, probe: not(writableInOutage)},
	{setting: "trine.mode", value: "majority", base: values{"flush.ms": hourMs}, probe: flushesEachWrite},
	{setting: "unclean.leader.election.enable", value: true, base: values{"min.insync.replicas": 1}, probe: electsStaleReplica},
}

var kafkaBrokerRows = []row{
	{batch: 2, setting: "auto.create.topics.enable", value: false, probe: not(createsTopicsOnDemand)},
	{batch: 2, setting: "num.partitions", value: 2, probe: newTopicsHaveTwoPartitions},
	{batch: 2, setting: "default.replication.factor", value: 2, probe: newTopicsHaveTwoReplicas},
	{batch: 2, setting: "producer.id.expiration.ms", value: 1, probe: not(listsIdleProducers)},
	{batch: 2, setting: "transaction.partition.verification.enable", value: false, probe: not(verifiesTransactions)},
	{batch: 1, setting: "leader.replication.throttled.rate", value: 100_000, probe: not(catchesUpQuickly(1, 2))},
	{batch: 2, setting: "follower.replication.throttled.rate", value: 100_000, probe: not(catchesUpQuickly(1, 2))},
}

// kafkaSingleBrokerRows share their clusters with kafkaBrokerRows, whose defaults must not produce the same effects.
// The rates therefore change in the opposite direction, and on other nodes than those rows use in the same role.
var kafkaSingleBrokerRows = []row{
	{batch: 1, broker: clientNode, setting: "producer.id.expiration.ms", value: 1, probe: ledByClientNode(not(listsIdleProducers))},
	{batch: 1, broker: clientNode, setting: "transaction.partition.verification.enable", value: false,
		probe: ledByClientNode(not(verifiesTransactions))},
	{batch: 1, broker: 2, setting: "leader.replication.throttled.rate", value: 1 << 30, other: 100_000, probe: catchesUpQuickly(2, 3)},
	{batch: 2, broker: 3, setting: "follower.replication.throttled.rate", value: 1 << 30, other: 100_000, probe: catchesUpQuickly(2, 3)},
}

var kafkaGroupRows = []row{
	{setting: "consumer.heartbeat.interval.ms", value: 7000, probe: heartbeatsEvery(7000, consumerHeartbeat)},
	{setting: "consumer.session.timeout.ms", value: 1000, base: values{"consumer.heartbeat.interval.ms": 500},
		probe: expelsSilentMembers(consumerHeartbeat)},
	{setting: "share.heartbeat.interval.ms", value: 7000, probe: heartbeatsEvery(7000, shareHeartbeat)},
	{setting: "share.session.timeout.ms", value: 1000, base: values{"share.heartbeat.interval.ms": 500},
		probe: expelsSilentMembers(shareHeartbeat)},
	{setting: "share.auto.offset.reset", value: "earliest", probe: sharesEarlierRecords},
	{setting: "share.isolation.level", value: "read_committed", base: values{"share.auto.offset.reset": "earliest"},
		probe: not(sharesAbortedRecords)},
	{setting: "share.record.lock.duration.ms", value: 60_000, base: values{"share.auto.offset.reset": "earliest"},
		probe: locksRecordsForAMinute},
	{setting: "share.delivery.count.limit", value: 2, base: values{"share.auto.offset.reset": "earliest"},
		probe: not(deliversThreeTimes)},
	{setting: "share.partition.max.record.locks", value: 100, base: values{"share.auto.offset.reset": "earliest"},
		probe: not(locksManyRecords)},
	{setting: "share.renew.acknowledge.enable", value: false, base: values{"share.auto.offset.reset": "earliest"},
		probe: not(renewsLocks)},
}

var ignoredKafkaSettings = []exemption{
	{page: kafkaPage, reason: "codecs use their default level",
		settings: "compression.gzip.level compression.lz4.level compression.zstd.level"},
	{page: kafkaPage, reason: "they tune Kafka's files", settings: `file.delete.delay.ms log.segment.delete.delay.ms
		index.interval.bytes log.index.interval.bytes segment.index.bytes log.index.size.max.bytes preallocate log.preallocate
		segment.jitter.ms log.roll.jitter.ms replica.alter.log.dirs.io.max.bytes.per.second`},
	{page: kafkaPage, reason: "throttles apply to all replicas",
		settings: "leader.replication.throttled.replicas follower.replication.throttled.replicas"},
	{page: kafkaPage, reason: "uploads are not delayed",
		settings: "remote.copy.lag.ms remote.copy.lag.bytes log.remote.copy.lag.ms log.remote.copy.lag.bytes"},
	{page: kafkaPage, reason: "they tune Kafka's threads", settings: `log.cleaner.backoff.ms log.cleaner.dedupe.buffer.size
		log.cleaner.io.buffer.load.factor log.cleaner.io.buffer.size log.cleaner.threads background.threads num.io.threads
		num.network.threads num.recovery.threads.per.data.dir num.replica.fetchers`},
	{page: kafkaPage, reason: "the Streams group protocol is not supported",
		settings: "streams.heartbeat.interval.ms streams.num.standby.replicas streams.session.timeout.ms"},
}

func kafkaTables() []table {
	topics := table{name: "kafka-topic", rows: kafkaTopicRows, exempt: ignoredKafkaSettings, kind: kafkaTopic,
		create: createKafkaTopic, change: alterKafkaTopic}
	for _, setting := range kafka.Topics {
		topics.accepted = append(topics.accepted, setting.Name)
	}
	brokers := table{name: "kafka-broker", rows: slices.Concat(kafkaBrokerRows, inheritedRows()), exempt: ignoredKafkaSettings,
		kind: kafkaTopic, change: alterKafkaBroker, create: func(o *object, settings values) {
			alterKafkaBroker(o, settings)
			createIsolatedTopic(o)
		}}
	singleBroker := brokers
	singleBroker.name, singleBroker.rows = "kafka-single-broker", kafkaSingleBrokerRows
	for _, setting := range kafka.Brokers {
		if setting.Scope == kafka.ForEach {
			singleBroker.accepted = append(singleBroker.accepted, setting.Name)
		}
		if setting.Scope != kafka.Fixed {
			brokers.accepted = append(brokers.accepted, setting.Name)
		}
	}
	groups := table{name: "kafka-group", rows: kafkaGroupRows, exempt: ignoredKafkaSettings, kind: kafkaTopic,
		change: alterKafkaGroup, create: func(o *object, settings values) {
			alterKafkaGroup(o, settings)
			createKafkaTopic(o, nil)
		}}
	for _, setting := range kafka.ShowGroup(nil, nil, kafka.Asked{}) {
		groups.accepted = append(groups.accepted, setting.Name)
	}
	return []table{topics, brokers, singleBroker, groups, kafkaQuotaTable()}
}

// inheritedRows returns the rows for the defaults of topics. Their base consists of topic settings.
func inheritedRows() (rows []row) {
	for _, r := range kafkaTopicRows {
		r.batch = 1
		if r.setting == "min.compaction.lag.ms" {
			r.batch = 2 // it must not exceed the maximum
		}
		if setting := kafka.FindTopic(r.setting); setting != nil && setting.Broker != "" {
			r.setting = setting.Broker
			rows = append(rows, r)
		}
	}
	return rows
}

// createIsolatedTopic creates a topic that inherits only the row's setting, because other rows change the other defaults.
func createIsolatedTopic(o *object) {
	settings := values{}
	for _, setting := range kafka.Topics {
		if value, ok := o.row.base[setting.Name]; ok {
			settings[setting.Name] = value
		} else if setting.Broker != "" && setting.Broker != o.row.setting {
			settings[setting.Name] = setting.Default()
		}
	}
	createKafkaTopic(o, settings)
}

func alterKafkaTopic(o *object, settings values) {
	check(o.alterConfigs(kmsg.ConfigResourceTypeTopic, o.name, settings, false))
}

// alterKafkaBroker changes the row's broker, or the default for all brokers if the row has none.
func alterKafkaBroker(o *object, settings values) {
	name := ""
	if o.row.broker != 0 {
		name = o.text(o.row.broker)
	}
	check(o.alterConfigs(kmsg.ConfigResourceTypeBroker, name, values{o.row.setting: settings[o.row.setting]}, false))
}

func alterKafkaGroup(o *object, settings values) {
	check(o.alterConfigs(kmsg.ConfigResourceTypeGroupConfig, o.name, settings, false))
}
