// Package offsets stores the offsets of consumer groups, and handles the requests that commit and query them.
//
// Offsets are records in the compacted stream rocket/offsets. Every node follows that stream and keeps all offsets in
// its [Store]. A [Session] batches the commits of one connection.
//
//	commit ──▶ Session ──▶ append to the stream ──▶ every node reads it ──▶ Store
//	query  ──▶ find the end of the stream ──▶ wait until the Store has read that far ──▶ respond
//
// The broker keeps its own positions in the same stream, under names that are not valid for a group. Packages delay and
// transaction do that. record.go defines the format.
//
// # Terms
//
//	history     the contents of a queue's log between two truncations, for example by an unclean failover (history.go)
//	generation  the number of times that an administrator has reset an offset (resets.go)
//
// # Invariants
//
//   - After [Store.Sync], a node has every commit that any node had acknowledged before the call.
//   - A commit is acknowledged only after it is replicated.
//   - A commit that precedes a reset never overrides it, even if it is stored later.
//   - An offset applies only to the queue in which it was committed, not to a later topic with the same name.
//   - After a truncation, a group continues at or before the first lost offset, and so skips no new message.
//   - Store.mu is not held during a callback, or during a call into the core that can make one.
package offsets
