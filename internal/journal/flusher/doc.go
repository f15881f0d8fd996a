// Package flusher decides when the open segments of the unsynced path are flushed and closed.
//
//	idle, or checkpoint pending ──▶ FlushDue ──────▶ flush, then log the flush and the checkpoint
//	oldest write is too old ──────▶ FlushOverdue ──▶ flush only
//	segment is too old ───────────▶ RollAged ──────▶ flush, then log that it is closed
//	flushed, and still idle ──────▶ MarkIdle ─────▶ log that nothing is unflushed
//
// Flushes for age and of idle streams share a budget of 200 per second. An idle stream that the budget leaves out is
// flushed for age instead, and FlushDue then only logs that flush. While many streams wait, they count as idle only
// after FlushAgeMs, so that rare writes do not get a flush each.
//
// # Invariants
//
//   - A checkpoint is logged only after the entries that it covers are flushed.
//   - A note never claims more of a segment than was written before the flush began.
//   - Notes about an open segment are written under the stream's lock in [SegmentLocks].
//   - A segment stays open while a writer is appending to it.
//   - A stream has an idle mark on the disk only while all its entries are flushed.
package flusher
