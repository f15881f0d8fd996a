// Package rewrite replaces closed segments with a filtered copy, for the packages compaction and reclaim.
//
//	old segments ──▶ Scan ──▶ filter ──▶ new segment ──▶ flush ──▶ note ──▶ old segments removed
//
// # Invariants
//
//   - One note switches from the old segments to the new one, so a crash leaves one or the other.
//   - The remaining entries keep their indexes and offsets.
//   - A corrupt segment is reported, and left unchanged.
package rewrite
