package settings

// Text says what a setting does here. What topics take from their brokers has the text of the
// topic's setting.
func Text(name string) string {
	if t, ok := texts[name]; ok {
		return t
	}
	for i := range Topics {
		if Topics[i].Broker == name {
			return "Default for topics that do not set " + Topics[i].Name + ". " + texts[Topics[i].Name]
		}
	}
	return ""
}

const shownOnly = " Accepted for compatibility; has no effect."

var texts = map[string]string{
	"cleanup.policy": "Retention policy for old segments: \"delete\" removes segments that exceed retention.ms or " +
		"retention.bytes, and \"compact\" keeps the latest record for each key. Both can be set.",
	"compression.gzip.level": "Compression level if compression.type is gzip." + shownOnly,
	"compression.lz4.level":  "Compression level if compression.type is lz4." + shownOnly,
	"compression.type": "Compression codec for stored record batches: uncompressed, gzip, snappy, lz4, zstd, " +
		"or producer to keep the producer's codec.",
	"compression.zstd.level": "Compression level if compression.type is zstd." + shownOnly,
	"delete.retention.ms": "How long a compacted topic retains a tombstone (a record with a null value) after " +
		"compaction first processes it, in milliseconds.",
	"file.delete.delay.ms": "Delay before an obsolete file is deleted, in milliseconds." + shownOnly,
	"flush.messages": "Number of records after which a flush to disk is forced. The batch that reaches the limit " +
		"is flushed before it is acknowledged. If neither flush setting is set, records with acks=all are flushed before " +
		"they are acknowledged, and other records do not wait for a flush.",
	"flush.ms": "Time after which a flush to disk is forced, in milliseconds. The flush may start up to 100 ms late. " +
		"Any value other than 0 turns off the default flush of records with acks=all.",
	"follower.replication.throttled.replicas": "Replicas to throttle on the follower side, as PARTITION:BROKER or *. " +
		"Trine applies the broker's throttle rate to all out-of-sync replicas." + shownOnly,
	"index.interval.bytes": "Number of bytes between offset index entries." + shownOnly,
	"leader.replication.throttled.replicas": "Replicas to throttle on the leader side, as PARTITION:BROKER or *. " +
		"Trine applies the broker's throttle rate to all out-of-sync replicas." + shownOnly,
	"local.retention.bytes": "Size of a partition above which uploaded records are removed from the disks, in bytes. " +
		"-2 means the same as retention.bytes, and -1 means no limit.",
	"local.retention.ms": "Age at which uploaded records are removed from the disks, in milliseconds. " +
		"-2 means the same as retention.ms, and -1 means no limit.",
	"max.compaction.lag.ms": "Maximum time a record remains uncompacted, in milliseconds.",
	"max.message.bytes":     "Maximum size of a record batch after compression, in bytes.",
	"message.timestamp.after.max.ms": "How far a record's timestamp may be ahead of the broker's clock, in " +
		"milliseconds. Applies if message.timestamp.type is CreateTime.",
	"message.timestamp.before.max.ms": "How far a record's timestamp may be behind the broker's clock, in " +
		"milliseconds. Applies if message.timestamp.type is CreateTime.",
	"message.timestamp.type": "Source of record timestamps: CreateTime (the producer) or LogAppendTime (the broker).",
	"min.cleanable.dirty.ratio": "Minimum fraction of a partition's bytes that must be uncompacted before " +
		"compaction runs again.",
	"min.compaction.lag.ms": "Minimum time a record remains uncompacted, in milliseconds.",
	"min.insync.replicas": "Minimum number of replicas that must store a batch before a write with acks=all is " +
		"acknowledged. If fewer replicas are in sync, the write is rejected.",
	"preallocate":                  "Whether segment files are preallocated." + shownOnly,
	"remote.log.copy.disable":      "Whether uploads to tiered storage are disabled. Uploaded records remain readable.",
	"remote.log.delete.on.disable": "Must be true to disable tiered storage, which deletes the records in the bucket.",
	RemoteStorage:                  "Whether the topic keeps its history in the bucket (tiered storage).",
	RemoteStorageSystem:            "Whether this node has a bucket for tiered storage (--tier-url).",
	"retention.bytes": "Maximum size of a partition before its oldest segments are deleted, in bytes; " +
		"-1 means no limit.",
	copyLagBytes: "Size of the newer records after which a record is uploaded to tiered storage, unless remote.copy.lag.ms " +
		"is reached first. It has no effect, because that setting is always 0.",
	copyLagMs:      "Time by which uploads to tiered storage are delayed, in milliseconds. Trine supports only 0." + shownOnly,
	"retention.ms": "Maximum age of records before they are deleted, in milliseconds; -1 means no limit.",
	"segment.bytes": "Size at which a new segment is started, in bytes. Retention and compaction apply only to " +
		"closed segments.",
	"segment.index.bytes": "Maximum size of a segment's offset index." + shownOnly,
	"segment.jitter.ms":   "Maximum random jitter subtracted from segment.ms." + shownOnly,
	"segment.ms":          "Age at which a segment is closed even if it is not full, in milliseconds.",
	MinZones: "Minimum number of zones (racks) that must store a record before a write with acks=all is " +
		"acknowledged. If fewer zones are available, producers receive NOT_ENOUGH_REPLICAS.",
	"trine.mode": "Replication mode: in-sync (as in Kafka) or majority (Raft, with a flush to disk " +
		"on each replica).",
	"unclean.leader.election.enable": "Whether an out-of-sync replica can become leader if no in-sync replica " +
		"is available. This can lose acknowledged records.",

	AutoCreate: "Whether a topic is created automatically when a client requests its metadata.",
	Partitions: "Default number of partitions for new topics.",
	Copies:     "Default replication factor for new topics.",
	LeaderRate: "Maximum rate at which a broker sends data to out-of-sync replicas, in bytes per second; 0 means no limit.",
	FollowerRate: "Maximum rate at which a broker receives data for its out-of-sync replicas, in bytes per second; " +
		"0 means no limit.",
	BetweenDisks: "Maximum rate of replica moves between log directories. A Trine node has only one log directory." + shownOnly,

	"background.threads":                "Number of threads for background tasks." + shownOnly,
	"log.cleaner.backoff.ms":            "How long the log cleaner sleeps when there is nothing to compact." + shownOnly,
	"log.cleaner.dedupe.buffer.size":    "Memory for key deduplication during compaction." + shownOnly,
	"log.cleaner.io.buffer.load.factor": "Maximum load factor of the deduplication buffer." + shownOnly,
	"log.cleaner.io.buffer.size":        "Memory for log cleaner I/O buffers." + shownOnly,
	"log.cleaner.threads":               "Number of threads for log compaction." + shownOnly,
	"num.io.threads":                    "Number of threads that process requests." + shownOnly,
	"num.network.threads":               "Number of threads that receive requests and send responses." + shownOnly,
	"num.recovery.threads.per.data.dir": "Number of threads per data directory for log recovery at startup." + shownOnly,
	"num.replica.fetchers":              "Number of threads that replicate from each leader." + shownOnly,

	balances: "Whether leadership returns automatically to a partition's preferred replica.",
	looks:    "How long the preferred replica must be in sync before leadership returns to it, in seconds.",

	"advertised.listeners": "Addresses advertised to clients. If empty, each client receives the host that it connected to.",
	"broker.id":            "ID of this node; same as node.id.",
	"broker.rack":          "Rack or availability zone of this node.",
	"connections.max.reauth.ms": "Time after which a client must reauthenticate, in milliseconds; 0 means never. " +
		"Set by --kafka-login-max-ms.",
	"delete.topic.enable":                      "Whether topics can be deleted.",
	"group.consumer.assignors":                 "Server-side partition assignors for groups that use the consumer protocol. The first is the default.",
	"group.consumer.heartbeat.interval.ms":     "Heartbeat interval for groups that use the consumer protocol, in milliseconds.",
	"group.consumer.max.heartbeat.interval.ms": "Maximum consumer.heartbeat.interval.ms that can be set for a group.",
	"group.consumer.max.session.timeout.ms":    "Maximum consumer.session.timeout.ms that can be set for a group.",
	"group.consumer.max.size":                  "Maximum number of members in a group that uses the consumer protocol.",
	"group.consumer.min.heartbeat.interval.ms": "Minimum consumer.heartbeat.interval.ms that can be set for a group.",
	"group.consumer.min.session.timeout.ms":    "Minimum consumer.session.timeout.ms that can be set for a group.",
	"group.consumer.migration.policy": "Allowed online migrations between group protocols: bidirectional, upgrade (classic to " +
		"consumer), downgrade (consumer to classic) or disabled.",
	"group.consumer.session.timeout.ms": "Session timeout for groups that use the consumer protocol, in milliseconds.",
	"group.initial.rebalance.delay.ms": "How long the first rebalance of a new group waits for more members, in " +
		"milliseconds.",
	"group.max.session.timeout.ms":               "Maximum session.timeout.ms that a consumer can request.",
	"group.max.size":                             "Maximum number of members in a group.",
	"group.min.session.timeout.ms":               "Minimum session.timeout.ms that a consumer can request.",
	"group.share.assignors":                      "Partition assignors for share groups. Only one assignor is available.",
	"group.share.max.delivery.count.limit":       "Maximum share.delivery.count.limit that can be set for a group.",
	"group.share.max.heartbeat.interval.ms":      "Maximum share.heartbeat.interval.ms that can be set for a group.",
	"group.share.max.partition.max.record.locks": "Maximum share.partition.max.record.locks that can be set for a group.",
	"group.share.max.record.lock.duration.ms":    "Maximum share.record.lock.duration.ms that can be set for a group.",
	"group.share.max.session.timeout.ms":         "Maximum share.session.timeout.ms that can be set for a group.",
	"group.share.min.delivery.count.limit":       "Minimum share.delivery.count.limit that can be set for a group.",
	"group.share.min.heartbeat.interval.ms":      "Minimum share.heartbeat.interval.ms that can be set for a group.",
	"group.share.min.partition.max.record.locks": "Minimum share.partition.max.record.locks that can be set for a group.",
	"group.share.min.record.lock.duration.ms":    "Minimum share.record.lock.duration.ms that can be set for a group.",
	"group.share.min.session.timeout.ms":         "Minimum share.session.timeout.ms that can be set for a group.",
	"group.share.delivery.count.limit":           "Maximum number of delivery attempts for a record in a share group.",
	"group.share.heartbeat.interval.ms":          "Heartbeat interval for share groups, in milliseconds.",
	"group.share.max.share.sessions":             "Maximum number of share sessions per node.",
	"group.share.max.size":                       "Maximum number of members in a share group.",
	"group.share.partition.max.record.locks":     "Maximum number of in-flight records per partition in a share group.",
	"group.share.record.lock.duration.ms":        "How long a share group member holds the lock on an acquired record, in milliseconds.",
	"group.share.session.timeout.ms":             "Session timeout for share groups, in milliseconds.",
	"listener.security.protocol.map": "Security protocol of each listener. PLAINTEXT and SSL listeners also accept " +
		"SASL authentication.",
	"listeners":                                 "Addresses on which this node listens for Kafka clients.",
	"log.dir":                                   "Log directory to use if log.dirs is not set.",
	"log.dirs":                                  "Data directory of this node.",
	"log.flush.scheduler.interval.ms":           "Flush interval to use if log.flush.interval.ms is not set." + shownOnly,
	"log.retention.check.interval.ms":           "Interval between checks for records older than retention.ms, in milliseconds.",
	"log.retention.hours":                       "Retention time in hours. Used if neither log.retention.ms nor log.retention.minutes is set.",
	"log.retention.minutes":                     "Retention time in minutes. Used if log.retention.ms is not set.",
	"log.roll.hours":                            "Maximum segment age in hours. Used if log.roll.ms is not set.",
	"log.roll.jitter.hours":                     "Maximum segment roll jitter in hours. Used if log.roll.jitter.ms is not set." + shownOnly,
	"max.incremental.fetch.session.cache.slots": "Maximum number of incremental fetch sessions per node.",
	"max.request.partition.size.limit":          "Maximum number of partitions in one DescribeTopicPartitions response.",
	"node.id":                                   "ID of this node in the cluster.",
	"offset.metadata.max.bytes":                 "Maximum size of the metadata committed with an offset, in bytes.",
	"offsets.retention.check.interval.ms":       "Interval between checks for expired offsets, in milliseconds.",
	"offsets.retention.minutes":                 "How long the offsets of an empty group are retained, in minutes. Unless it is set, offsets in range are kept.",
	"offsets.topic.num.partitions":              "Number of partitions of the consumer offsets topic.",
	"offsets.topic.replication.factor":          "Replication factor of the consumer offsets topic, limited to the number of nodes.",
	"process.roles":                             "Roles of this node. Every node is both a broker and a controller.",
	"replica.selector.class": "Selects the replica that a consumer fetches from: the leader by default, or a replica " +
		"in the consumer's rack with RackAwareReplicaSelector (--kafka-nearest-replica).",
	"sasl.enabled.mechanisms":     "SASL mechanisms that clients can authenticate with.",
	"ssl.principal.mapping.rules": "Rules that derive a principal's name from the subject of a client certificate.",
	ProducerExpiration: "How long a partition remembers a producer after its last write, in milliseconds. " +
		"A producer with an open transaction does not expire.",
	VerifyPartitions: "Whether a partition checks with the coordinator before accepting the first write of a transaction " +
		"from a client that uses transaction version 1.",
	"transaction.max.timeout.ms":           "Maximum transaction.timeout.ms that a producer can request.",
	"transaction.state.log.num.partitions": "Number of partitions of the transaction state topic.",
	"transactional.id.expiration.ms":       "Time after which an unused transactional ID expires, in milliseconds.",
	"socket.request.max.bytes":             "Maximum size of a request, in bytes. The broker closes the connection if a request is larger.",

	"consumer.heartbeat.interval.ms": "Heartbeat interval for members of this consumer group (KIP-848), in milliseconds.",
	"consumer.session.timeout.ms":    "Session timeout for members of this consumer group (KIP-848), in milliseconds.",
	"share.auto.offset.reset":        "Starting position for a share group that has no offsets: earliest or latest.",
	deliveryLimit:                    "Maximum number of delivery attempts for a record in this share group.",
	recordLocks:                      "Maximum number of in-flight records per partition in this share group.",
	renewEnable:                      "Whether members of this share group may renew the locks on their records.",
	"share.heartbeat.interval.ms":    "Heartbeat interval for members of this share group, in milliseconds.",
	"share.isolation.level":          "Whether this share group reads uncommitted transactional records.",
	"share.record.lock.duration.ms":  "How long a member of this share group holds the lock on an acquired record, in milliseconds.",
	"share.session.timeout.ms":       "Session timeout for members of this share group, in milliseconds.",
	"streams.heartbeat.interval.ms":  "Heartbeat interval for members of this streams group, in milliseconds." + shownOnly,
	"streams.num.standby.replicas":   "Number of standby replicas for each task of this streams group." + shownOnly,
	"streams.session.timeout.ms":     "Session timeout for members of this streams group, in milliseconds." + shownOnly,
}
