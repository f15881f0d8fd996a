// Package recovery restores the journal's components from a data directory. [Run] has three phases:
//
//	scan     packs ──▶ later log files ──▶ ends of open segments ──▶ checkpoints and tails
//	persist  makes sure that the valid bytes after each recorded flush are on the disk
//	open     removes unused files, and logs what was found
//
// # Invariants
//
//   - A crash in any phase is safe. The scan changes nothing.
//   - Invalid data whose flush is recorded is corruption, which is reported for each stream that may be affected.
//   - Bytes that may be only in the page cache are never recorded as flushed.
//   - No unused segment is removed while any stream is corrupt.
package recovery
