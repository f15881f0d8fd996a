// Package admin handles the requests of Kafka's admin clients about topics, settings, replicas, brokers and access. Those
// about groups and transactions are in the packages of their subjects.
//
// Any node serves these requests, although clients send most of them to the controller.
//
// # Invariants
//
// Each topic, partition or resource in a request succeeds or fails by itself, in its own metadata transaction. That
// transaction reads and plans again after a conflict, so a client never sees one.
//
// A request synchronizes this node's metadata before it reports that something does not exist.
package admin
