// Package index keeps the state of each stream in memory, including the locations of its entries. Commits and recovery
// apply the frames of the log with the same code, so a restart arrives at the same state.
//
//	frames of the log ──▶ Index ──▶ Stream ──▶ Parts:    segment 1-80, pack 81-83, log 84-90
//	                        │                  CatchUp:  entries that wait for an install
//	                        ▼
//	          obsolete segments, to the file cache
//
// One lock guards all streams, because a pack's directory must show them as of one sequence number. Other components
// hold it while they use a [Stream]. Recovery needs no lock, because it runs alone.
//
// # Invariants
//
//   - The lock is never held during I/O.
//   - Parts are ordered by index. Gaps occur only up to the checkpoint, unless the stream is corrupt.
//   - Stream.Version changes when parts are removed or moved, so that a failed read can tell whether to retry.
//   - A late note of the cleaner does not recreate a removed stream.
package index
