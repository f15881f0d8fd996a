// Package metadata handles the requests with which Kafka's clients find brokers, leaders and coordinators.
//
// # Invariants
//
// A response lists only the nodes that this node does not suspect, with their addresses for the client's own listener. It
// names this node as the leader of a replicated partition only while the node has its lease.
//
// A topic is reported as unknown only after this node has synchronized its metadata. If that fails, the error is
// LEADER_NOT_AVAILABLE, which clients retry.
//
// A cluster that is not the primary never builds a Metadata response itself; see referral.go.
package metadata
