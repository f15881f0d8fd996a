// Package cleaner schedules the background work that frees disk space. Its subpackages do that work. Decision 041
// explains the limits.
//
//	┌─▶ flush ──▶ recycle ──▶ purge ──▶ visit streams ──▶ drop segments ──▶ rewrite ─┐
//	│   flusher   recycle     recycle   retention,        reclaim           reclaim, │
//	│                                   flusher                           compaction │
//	└─────────────────────── while any stage has work and budget ────────────────────┘
//
// # Invariants
//
//   - One goroutine runs all stages, so their own state needs no lock.
//   - A stage seals a closed segment before it changes it (index.Stream.Seal), because the writer may be extending it.
//   - Each stage has its own limit, so none can starve another, and Clean returns although writes continue.
//   - A full disk does not end a pass, because another stage may free space. Any other error stops the journal.
package cleaner
