package settings

// Text says what a setting does here. What topics take from their brokers has the text of the
// topic's setting.
func Text(name string) string {
	if t, ok := texts[name]; ok {
		return t
	}
	for i := range Topics {
		if Topics[i].Broker == name {
			return "For topics that set no " + Topics[i].Name + " of their own. " + texts[Topics[i].Name]
		}
	}
	return ""
}

const shownOnly = " Kept and shown, without effect."

var texts = map[string]string{
	"cleanup.policy": "What becomes of old segments: \"delete\" removes those that are over retention.ms or " +
		"retention.bytes, \"compact\" keeps the last record of each key; both may be set.",
	"compression.gzip.level": "Level of compression where compression.type is gzip." + shownOnly,
	"compression.lz4.level":  "Level of compression where compression.type is lz4." + shownOnly,
	"compression.type": "The codec in which record batches are stored: uncompressed, gzip, snappy, lz4, zstd, " +
		"or producer for the one that the producer chose.",
	"compression.zstd.level": "Level of compression where compression.type is zstd." + shownOnly,
	"delete.retention.ms": "For how long a compacted topic keeps a deletion (a record without a value) after " +
		"compaction first met it, in milliseconds.",
	"file.delete.delay.ms": "For how long files stay that are no longer needed, in milliseconds." + shownOnly,
	"flush.messages": "After how many records a flush to disk is forced. The batch that reaches the limit " +
		"is flushed before it is acknowledged.",
	"flush.ms": "After how long a flush to disk is forced, in milliseconds. It begins at most 100 ms later.",
	"follower.replication.throttled.replicas": "The replicas, as PARTITION:BROKER or *, whose copying the " +
		"followers throttle. Here the brokers' rates hold for all replicas that are not in sync.",
	"index.interval.bytes": "After how many bytes the offset index gets an entry." + shownOnly,
	"leader.replication.throttled.replicas": "The replicas, as PARTITION:BROKER or *, whose copying the leaders " +
		"throttle. Here the brokers' rates hold for all replicas that are not in sync.",
	"local.retention.bytes": "Size of the local part of a partition in tiered storage." + shownOnly,
	"local.retention.ms":    "Age of the local part of a partition in tiered storage." + shownOnly,
	"max.compaction.lag.ms": "After how long a record is compacted at the latest, in milliseconds.",
	"max.message.bytes":     "The largest record batch that is taken, after compression, in bytes.",
	"message.timestamp.after.max.ms": "How far a record's timestamp may be ahead of the broker's clock, in " +
		"milliseconds, where message.timestamp.type is CreateTime.",
	"message.timestamp.before.max.ms": "How far a record's timestamp may be behind the broker's clock, in " +
		"milliseconds, where message.timestamp.type is CreateTime.",
	"message.timestamp.type": "Whose timestamp records have: CreateTime is the producer's, LogAppendTime the broker's.",
	"min.cleanable.dirty.ratio": "Which share of a partition's bytes must not have been compacted yet before it " +
		"is compacted again.",
	"min.compaction.lag.ms": "For how long a record stays uncompacted at least, in milliseconds.",
	"min.insync.replicas": "How many replicas must have a batch before a producer with acks=all is answered; " +
		"with fewer in sync, its batches are refused.",
	"preallocate":                  "Whether a segment's file gets its full size at once." + shownOnly,
	"remote.log.copy.disable":      "Whether a topic in tiered storage stops copying to it." + shownOnly,
	"remote.log.delete.on.disable": "Whether a topic that leaves tiered storage is deleted there." + shownOnly,
	"remote.storage.enable":        "Whether the topic uses tiered storage." + shownOnly,
	"retention.bytes": "Size that a partition may have before its oldest segments are deleted, in bytes; " +
		"-1 is no limit.",
	"retention.ms": "Age at which records are deleted, in milliseconds; -1 keeps them for good.",
	"segment.bytes": "Size at which a segment is closed, in bytes. Retention and compaction work on closed " +
		"segments.",
	"segment.index.bytes": "Size of a segment's offset index." + shownOnly,
	"segment.jitter.ms":   "By how much the closing of segments is spread." + shownOnly,
	"segment.ms":          "Age at which a segment is closed though it is not full, in milliseconds.",
	MinZones: "The number of zones (racks) whose replicas must have a record before a write with acks=all is " +
		"acknowledged. With fewer, producers get NOT_ENOUGH_REPLICAS.",
	"trine.mode": "How the partitions are replicated: in-sync, as Kafka does, or majority, by Raft with a flush " +
		"on each replica.",
	"unclean.leader.election.enable": "Whether a replica that is not in sync may become the leader when no other " +
		"is left. Acknowledged records are lost then.",

	AutoCreate: "Whether a topic is made when a client asks about it and it is not there.",
	Partitions: "Partitions of topics that are made without a number of their own.",
	Copies:     "Replicas of topics that are made without a replication factor of their own.",
	LeaderRate: "Bytes a second that a broker sends to replicas that are not in sync; 0 is no limit.",
	FollowerRate: "Bytes a second that a broker takes in for its replicas that are not in sync; 0 is no " +
		"limit.",
	BetweenDisks: "Bytes a second between log directories. A node has one." + shownOnly,

	"background.threads":                "Threads for work in the background." + shownOnly,
	"log.cleaner.backoff.ms":            "How long compaction rests when there is nothing to do." + shownOnly,
	"log.cleaner.dedupe.buffer.size":    "Memory in which compaction remembers keys." + shownOnly,
	"log.cleaner.io.buffer.load.factor": "How full that memory may be." + shownOnly,
	"log.cleaner.io.buffer.size":        "Memory through which compaction reads and writes." + shownOnly,
	"log.cleaner.threads":               "Threads for compaction." + shownOnly,
	"num.io.threads":                    "Threads that work off requests." + shownOnly,
	"num.network.threads":               "Threads that read requests and send answers." + shownOnly,
	"num.recovery.threads.per.data.dir": "Threads that read a log directory at a start." + shownOnly,
	"num.replica.fetchers":              "Threads that copy from each leader." + shownOnly,

	balances: "Whether a partition's first replica leads again by itself after it was away.",
	looks:    "For how long that replica must have been in sync before it leads again, in seconds.",

	"advertised.listeners": "The addresses that clients are told. Empty: the host that a client connected to.",
	"broker.id":            "The node's number, as node.id.",
	"broker.rack":          "The rack, zone or room in which the node stands.",
	"connections.max.reauth.ms": "After how long a client must log in again, in milliseconds; 0: never. " +
		"Set by --kafka-login-max-ms.",
	"delete.topic.enable":                      "Whether topics can be deleted.",
	"group.consumer.assignors":                 "Who distributes partitions in groups with the consumer protocol. The first is the default.",
	"group.consumer.heartbeat.interval.ms":     "How often members of groups with the consumer protocol send heartbeats, in milliseconds.",
	"group.consumer.max.heartbeat.interval.ms": "The longest consumer.heartbeat.interval.ms that a group may be told.",
	"group.consumer.max.session.timeout.ms":    "The longest consumer.session.timeout.ms that a group may be told.",
	"group.consumer.max.size":                  "How many members a group with the consumer protocol may have.",
	"group.consumer.min.heartbeat.interval.ms": "The shortest consumer.heartbeat.interval.ms that a group may be told.",
	"group.consumer.min.session.timeout.ms":    "The shortest consumer.session.timeout.ms that a group may be told.",
	"group.consumer.migration.policy": "Which live groups change their protocol with their members: bidirectional, upgrade to the consumer " +
		"protocol, downgrade to the classic one, or disabled.",
	"group.consumer.session.timeout.ms": "After how long without a heartbeat such a member is taken out, in milliseconds.",
	"group.initial.rebalance.delay.ms": "How long the first member of a group waits for others, in " +
		"milliseconds.",
	"group.max.session.timeout.ms":            "The longest session.timeout.ms that a consumer may ask for.",
	"group.max.size":                          "How many members a group may have.",
	"group.min.session.timeout.ms":            "The shortest session.timeout.ms that a consumer may ask for.",
	"group.share.assignors":                   "Who distributes partitions in share groups. There is one.",
	"group.share.max.heartbeat.interval.ms":   "The longest share.heartbeat.interval.ms that a group may be told.",
	"group.share.max.record.lock.duration.ms": "The longest share.record.lock.duration.ms that a group may be told.",
	"group.share.max.session.timeout.ms":      "The longest share.session.timeout.ms that a group may be told.",
	"group.share.min.heartbeat.interval.ms":   "The shortest share.heartbeat.interval.ms that a group may be told.",
	"group.share.min.record.lock.duration.ms": "The shortest share.record.lock.duration.ms that a group may be told.",
	"group.share.min.session.timeout.ms":      "The shortest share.session.timeout.ms that a group may be told.",
	"group.share.delivery.count.limit":        "How often a share group is delivered a record at most.",
	"group.share.heartbeat.interval.ms":       "How often members of share groups send heartbeats, in milliseconds.",
	"group.share.max.share.sessions":          "How many members of share groups may fetch from one node.",
	"group.share.max.size":                    "How many members a share group may have.",
	"group.share.partition.max.record.locks":  "How many records of a partition a share group has in flight at most.",
	"group.share.record.lock.duration.ms":     "For how long a member of a share group has a record, in milliseconds.",
	"group.share.session.timeout.ms":          "After how long without a heartbeat a member of a share group is taken out, in milliseconds.",
	"listener.security.protocol.map": "The security protocol of each listener. PLAINTEXT and SSL take logins by " +
		"SASL too.",
	"listeners":                                 "The addresses on which the node listens for Kafka clients.",
	"log.dir":                                   "The log directory where log.dirs names none.",
	"log.dirs":                                  "The node's data directory.",
	"log.flush.scheduler.interval.ms":           "As flush.ms, where log.flush.interval.ms is not set." + shownOnly,
	"log.retention.check.interval.ms":           "How often records are looked for that are older than retention.ms.",
	"log.retention.hours":                       "As log.retention.ms in hours, where no finer one is set.",
	"log.retention.minutes":                     "As log.retention.ms in minutes, where that is not set.",
	"log.roll.hours":                            "As log.roll.ms in hours, where that is not set.",
	"log.roll.jitter.hours":                     "As log.roll.jitter.ms in hours, where that is not set." + shownOnly,
	"max.incremental.fetch.session.cache.slots": "How many incremental fetch sessions the node remembers.",
	"max.request.partition.size.limit":          "How many partitions one answer to DescribeTopicPartitions has at most.",
	"node.id":                                   "The node's number in its cluster.",
	"offset.metadata.max.bytes":                 "How long the text beside a committed offset may be.",
	"offsets.retention.minutes":                 "For how long the offsets of a group without members are kept.",
	"offsets.topic.num.partitions":              "Partitions of the topic in which groups keep their offsets.",
	"offsets.topic.replication.factor":          "Replicas of that topic, where there are as many nodes.",
	"process.roles":                             "What the node is to its cluster. Each node is both broker and controller.",
	"replica.selector.class": "Who chooses the replica that a consumer reads from: its leader, or with " +
		"RackAwareReplicaSelector (--kafka-nearest-copy) one in the consumer's rack.",
	"sasl.enabled.mechanisms": "The SASL mechanisms by which clients can log in.",
	ProducerExpiration: "How long after its last record a producer is listed by DescribeProducers, in milliseconds. " +
		"Duplicates are detected for longer, for the last 65,536 producers of each partition.",
	VerifyPartitions: "Whether a partition asks the coordinator before it accepts the first write of a transaction " +
		"from a client of transaction version 1.",
	"transaction.max.timeout.ms":           "The longest transaction.timeout.ms that a producer may ask for.",
	"transaction.state.log.num.partitions": "Partitions of the topic in which transactions are coordinated.",
	"transactional.id.expiration.ms":       "After how long a transactional id is forgotten that nobody uses.",
	"socket.request.max.bytes":             "The longest request, in bytes. A longer one ends its connection.",

	"consumer.heartbeat.interval.ms": "How often members of a consumer group by KIP-848 send heartbeats.",
	"consumer.session.timeout.ms":    "After how long without one such a member is removed.",
	"share.auto.offset.reset":        "Where a share group begins that has no offsets: earliest or latest.",
	"share.heartbeat.interval.ms":    "How often members of a share group send heartbeats.",
	"share.isolation.level":          "Whether a share group reads records of open transactions.",
	"share.record.lock.duration.ms":  "For how long a record belongs to the member of a share group that got it.",
	"share.session.timeout.ms":       "After how long without a heartbeat a member of a share group is removed.",
	"streams.heartbeat.interval.ms":  "How often members of a Streams group send heartbeats.",
	"streams.num.standby.replicas":   "How many copies of each task's state a Streams group keeps ready.",
	"streams.session.timeout.ms":     "After how long without a heartbeat a member of a Streams group is removed.",
}
