// Package kafka is the front end for Kafka's protocol, which Kafka's clients and tools use without changes. Package
// setup creates one [Front] per node. Start with apis.go, which lists the supported requests, then conn.go,
// produce.go and fetch.go.
//
// # Storage
//
// A topic is one document plus one stream per partition, which are created and deleted atomically:
//
//	kafka/topic/NAME         topic ID, partitions and settings (topics.go)
//	kafka/NAME/PARTITION     a partition's stream; batches are stored and served unchanged
//	kafka/producers          the next block of producer IDs
//	kafka/cluster            the cluster ID
//	kafka/broker/ID          dynamic settings of one broker or of all (settings.BrokerStore)
//	kafka/started/ID         the topic defaults that a node was last started with (inherited.go)
//	kafka/group-settings/ID  settings of a group (settings.GroupStore)
//	kafka/quota/ENTITY       client quotas (package quota)
//
// The topic __consumer_offsets stores the groups' members and committed offsets. The leader of each of its
// partitions coordinates the groups whose names hash to it (package group, run by coordinator.go).
//
// A share group reads a partition from its leader (package sharegroup, sharefetch.go). Its acknowledgements are
// stored in the topic __share_group_state (package sharegroup/store).
//
// # Connections
//
// A [Conn] splits its input into requests, and responds in request order. As in Kafka, Produce requests are
// pipelined, and any other request starts only after all earlier ones have been answered:
//
//	bytes ──▶ frame ──▶ waiting ──▶ started ──▶ done ──▶ bytes
//	                     (order)     │      ▲
//	                                 ▼      │ on the node's loop
//	                               front.Core
//
// Requests and responses use franz-go's kmsg types. Produce and Fetch have their own codecs, so that records are not
// copied or parsed twice.
//
// fetch.go only sets the limits of a fetch. The wait for fetch.min.bytes is in core/shard/reader/reader.go.
// failover.go makes clients refresh their metadata after another node has failed.
package kafka
