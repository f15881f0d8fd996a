// Package inflight decides which member of a share group receives which record of a partition. Its rules, including
// the ranges that members see, are those of Kafka 4.2.
//
// Package sharegroup keeps one [Partition] for each group that reads a partition. Every record between the start and
// end offsets is in one of these states:
//
//	available ──Acquire: delivery count + 1──▶ acquired ──accepted──────────────────────▶ done
//	    ▲                                       │    │                                     ▲
//	    └─ released, lock expired, member left ─┘    └─ rejected, or the limit is reached ─┘
//
// The start offset advances past records that are done. No record at or above the end offset has been acquired.
//
// Acquisitions exist only in memory. [Partition.State] returns the state that must survive a leader change, in which
// acquired records appear as they were before, so the next leader delivers them again. An acknowledged record stays
// with its member until [Partition.Saved] reports that the acknowledgement is stored.
package inflight
