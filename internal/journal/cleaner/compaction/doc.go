// Package compaction keeps only the last record of each key in a stream's closed segments.
//
//	new segments ──▶ key table: the last offset of each key
//	                     │
//	all segments ──▶ filter ──▶ rewritten in groups of a segment's size
//
// If the keys do not fit into the table, a compaction stops before the first one that does not, and the next continues
// there.
//
// # Invariants
//
//   - Offsets never change. A batch keeps its range, and is removed when it is empty, unless it is the stream's last.
//   - A tombstone stays for Keep.TombstoneMs after the first compaction that sees it. The batch stores that deadline.
//   - Compaction ends at the checkpoint, and before the first open transaction.
//   - Aborted records are removed at once, and supersede nothing. A transaction's marker stays while consumers may need
//     it.
package compaction
