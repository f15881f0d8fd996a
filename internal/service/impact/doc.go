// Package impact derives the consequences of changes to the cluster metadata: the messages and replicas that they delete,
// and the failures that the result tolerates.
//
// An operation on a Kafka or RocketMQ topic describes its change as an [Item], with a preview of its transaction. [Assess]
// completes the description, and [Commit] later repeats the transaction, in batches if there are many items.
package impact
