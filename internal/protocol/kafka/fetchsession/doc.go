// Package fetchsession implements incremental fetch sessions (KIP-227) for the Kafka front end. With a session,
// requests and responses list only the partitions that have changed.
//
// A [Cache] holds a node's sessions. Its size is limited, and it evicts sessions by Kafka's rules. Eviction is
// always safe, because a client starts a new session when its old one is not found.
//
// [Nearest] chooses an in-sync replica in the client's rack to fetch from (KIP-392).
package fetchsession
