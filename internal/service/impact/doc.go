// Package impact derives the consequences of changes to the cluster metadata: the messages and replicas that they delete,
// and the failures that the result tolerates.
//
// The operations on Kafka's and RocketMQ's topics preview their transaction with front.Preview, and pass the result to
// [Assess], so that a plan describes the same changes that are later committed.
package impact
