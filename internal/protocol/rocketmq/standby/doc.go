// Package standby transfers the positions of consumer groups over a link between two clusters. It provides the
// methods of monitor.Replicator.
//
// A link for the whole cluster copies the offsets as a stream, so this package transfers only the state of pop consumers.
// For a link with a selection of topics, it transfers both.
//
// # Invariants
//
//   - Positions are imported only into queues that the link writes.
//   - An imported offset is never beyond the end of the local queue.
//   - The stored offset of a group that has members in this cluster is not replaced.
package standby
