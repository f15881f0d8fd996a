// Package limits keeps one tenant of a cluster from using all its resources. A tenant is only a name for a user, a
// virtual host, or the topics with a common prefix.
//
// A [Limiter] enforces the limits that need a sum over all nodes: stored bytes, and the connections of Kafka and RocketMQ
// clients. While such a limit is set, each node measures its own share once per second, and polls those of the others. A
// tenant can therefore exceed a limit by what it adds in about two seconds. [ReservePartitions] is part of the
// transaction that creates a topic, so it is exact. Rates apply to each node, like Kafka's quotas. RabbitMQ's front end
// enforces its other limits itself.
//
// The limits of users and virtual hosts are stored with them. Those of topics have their own documents:
//
//	limits/topics/PREFIX              {"max-bytes": …, "max-partitions": …, "max-publish-rate": …}
//	cluster/limits/partitions/PREFIX  changed by each transaction that adds partitions, so that two of them conflict
package limits
