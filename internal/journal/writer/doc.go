// Package writer validates writes, and turns them into frames. A [Set] creates the writers, each for one goroutine.
// They may run concurrently, but no two may write to the same stream at a time.
//
//	Synced    validate ──▶ notes and entries ──▶ commit
//	          large entries: to a segment of their own first (large.go)
//	Unsynced  validate ──▶ notes ──▶ commit ──▶ entries to the open segment ──▶ flusher
//
// # Invariants
//
//   - After a write was rejected for lack of space, no later write of the same call or attempt changes that stream's
//     log.
//   - A segment's name is durable before a note refers to it, and its data is flushed before a note closes it.
//   - The removal of an idle mark is durable before an entry is appended to the open segment.
//   - Record batches are rejected when only the reserve is free, so that acknowledgments and checkpoints still succeed.
package writer
