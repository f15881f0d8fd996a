// Package collect frees the space of kept files, and erases their deleted records. A section is garbage once its span has
// left the index.
//
//	discarded spans ──▶ estimate for each file ──▶ examine ─┬─ nothing is live ─────────▶ remove the file
//	                                                        ├─ little, in small extents ─▶ rewrite those spans as segments
//	                                                        └─ otherwise ────────────────▶ punch holes
//
// Holes cost two partial blocks each, so the collector waits for the rest of a file to expire while spans keep leaving it.
// It stops waiting when space is scarce, and when the deadline for erasing deleted records approaches.
//
// # Invariants
//
//   - Only the index decides what is live, and it shows only flushed writes. An estimate merely schedules an examination.
//   - The collector never runs during a job of the recycler, which can restore a span that was discarded meanwhile.
//   - Nothing is stored except the erased flags. After a restart, all files are examined again.
package collect
