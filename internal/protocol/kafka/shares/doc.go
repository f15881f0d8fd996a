// Package shares handles the requests of Kafka's share groups (KIP-932), whose members consume a partition together, as
// from a queue. A member acquires records for a limited time, and then accepts, releases or rejects each of them.
//
// Three nodes can take part:
//
//	the group's coordinator    keeps the members, and assigns partitions to them     groups.go, and package groups
//	the partition's leader     delivers records, and tracks who has acquired them    fetch.go, acknowledge.go, and package sharegroup
//	the state coordinator      stores which records are settled                      states.go, and package sharegroup/store
//
// The state coordinator is the leader of the partition of __share_group_state to which the group and partition hash.
//
// A ShareFetch first updates the member's session, which lists the partitions that it reads from this node. It then applies
// its acknowledgments and acquires records at the same time, and is answered when both have finished.
//
// # Invariants
//
// An acknowledgment succeeds only after the state coordinator has committed it. Acquisitions are kept only in the leader's
// memory, so their records are delivered again after a failover.
//
// A change of a stored state names the version that it has read, so a delayed one cannot undo a newer one.
package shares
