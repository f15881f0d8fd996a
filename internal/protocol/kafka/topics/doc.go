// Package topics keeps Kafka's topics: which ones exist, and how they are created, changed and deleted.
//
// A topic is one document in the cluster metadata, and one stream for each partition:
//
//	kafka/topic/NAME         the topic's ID, number of partitions and settings
//	kafka/NAME/PARTITION     a partition's stream
//	kafka/topic-name/NAME    orders the creations of topics whose names differ only in '.' and '_'
//	kafka/broker/ID          dynamic settings of one broker or of all, from which topics take their defaults
//	kafka/started/ID         the topic defaults that a node was last started with
//
// The [Registry] is this node's view of them, which every request consults. The [Manager] plans the changes, and keeps the
// partitions in line with their topics' settings.
//
// # Invariants
//
// A topic's document and its streams change in one transaction. A plan reads topics with [Registry.Read], which makes the
// transaction depend on them.
//
// A [Topic] is immutable, except for the streams of its partitions. A change replaces it, and keeps its [Partition] values.
//
// The registry may be behind the cluster. Before telling a client that a topic does not exist, synchronize the metadata.
package topics
