// Package recycle frees the files that streams share, log files and packs, by moving their live data elsewhere.
//
//	plan ─────────────────▶ copy ─────────────────────▶ publish
//	select files and parts  to segments and a new pack  write the directory, update the index,
//	(index lock)            (no lock)                   retire the old files
//
// A log file whose entries are mostly live is kept instead (choice.go). It gets a table, and its parts become spans
// (keep.go). Only its checkpoints and the entries of slow streams are copied.
//
// Files are due if there are too many, if a stream in them awaits compaction, or if they contain deleted records
// (schedule.go).
//
// # Invariants
//
//   - The old files are released only after the new pack is durable.
//   - Truncations and deletions during the copy also apply to its result.
//   - Files are recycled oldest first. A removed stream keeps a tombstone while an older pack may describe it.
package recycle
