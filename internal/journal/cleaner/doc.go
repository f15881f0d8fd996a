// Package cleaner schedules the background work that frees disk space. Its subpackages do that work. Decision 041
// explains the limits.
//
//	┌─▶ flush ──▶ recycle ──▶ purge ──▶ visit streams ──▶ drop segments ──▶ collect ──▶ rewrite ──▶ relocate ─┐
//	│   flusher   recycle     recycle   retention,        reclaim           collect     reclaim,    collect   │
//	│                                   flusher                                         compaction            │
//	└─────────────────────────────────── while any stage has work and budget ─────────────────────────────────┘
//
// # Invariants
//
//   - One goroutine runs all stages, so their own state needs no lock. While it is busy, a second one stores checkpoints,
//     closes old segments and trims streams (overdue.go). Writers do the same at any time, so every stage tolerates that.
//   - Each stage has its own limit, so none can starve another, and Clean returns although writes continue.
//   - A full disk does not end a pass, because another stage may free space. Any other error stops the journal.
package cleaner
