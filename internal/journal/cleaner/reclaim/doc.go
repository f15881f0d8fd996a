// Package reclaim frees the segment space of messages that have left a queue. The queue's reclaim lists the offsets
// that are still live.
//
//	open, with dead records ──▶ Roll ──▶ closed ─┬─ nothing is live ─────────▶ DropSegments
//	                                             └─ less than half is live ──▶ Shrink
//
// # Invariants
//
//   - Entries after the stored checkpoint are never removed.
//   - Dropping a segment does not read it.
//   - A segment is rewritten only if that halves its records or its bytes, which bounds the total copying.
package reclaim
