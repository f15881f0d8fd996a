// Package datadir guards the access to a data directory. A [Dir] is the file system that all other components use. It
// also knows the paths of files and the free space, and collects the warnings of a start.
//
//	component ──▶ Dir ──▶ vfs.FS
//	               │ first failure
//	               ▼
//	   every later change is rejected
//
// # Invariants
//
//   - Any failed flush stops the directory, even if the caller ignores the error. So does any other failed change,
//     unless the disk is full or the file is missing.
//   - No data is changed after that. A second flush could succeed although the first one's data is lost, and a file
//     that is about to be removed may be the only copy.
//   - Overlapping flushes of a file succeed only together.
//   - Bytes that an earlier process wrote count as durable only after [InheritedRange.Verify]. If that process has
//     recorded a failed flush of their file ([FailedFlushes]), they must also be written again.
package datadir
