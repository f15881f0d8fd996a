// Package reader loads entries and checkpoints from the log, packs, segments and kept files.
//
//	Load ──▶ copy the parts and pin their files ──▶ find the position ──▶ read and verify
//	  │             (index lock)                    resume points,        pooled buffers,
//	  │                                             sparse index          verified ranges
//	  └────▶ recently verified frames (frame tables) ──▶ slices of a mapped window
//
// # Invariants
//
//   - No file is read under the index lock. A read that fails is repeated if the parts have changed meanwhile.
//     Pins do not protect the entries in kept files, which read as zeros once they are moved and erased.
//   - Every returned batch was verified: by this read, or for clients by an earlier one in the same period (decision
//     022).
//   - The caches are bounded, and dropping them only costs time.
//   - Corrupt data is skipped only on request, and an I/O error never is.
package reader
