// Package sharegroup serves the members of share groups (KIP-932) from the partitions that this node leads. The
// Kafka front end has one [Shares] per node; start with fetch.go and acknowledge.go.
//
// For each partition and group, it tracks which member has acquired which record (package inflight). It confirms an
// acknowledgement only after the state coordinator has stored it (package store):
//
//	member ──Fetch──▶ inflight ◀── log                member ──Acknowledge──▶ inflight ──▶ store ──▶ member
//
// The first fetch opens a partition and fences its previous leader. The in-memory state is dropped when the group's
// last session on this node ends.
package sharegroup
