// Package wal writes the write-ahead log. The log is a sequence of files with increasing generations, and each write
// has the next sequence number. Package recovery replays it with the decoders of this package.
//
//	spare or new ──▶ active ──▶ full ──▶ retired ──▶ spare, removed or kept
//	         Append       Rotate    Retire    FreeRetired
//
//	write  │ WriteHeader │ frames │ padding │ trailer with the stream IDs │
//
// # Invariants
//
//   - A write contains its generation and position, so stale bytes in a reused file are never valid.
//   - A write records the highest sequence number that was flushed before it. That distinguishes corruption from a torn
//     write.
//   - A file is flushed before the next one begins. A new process never appends to an existing generation.
//   - A file is not recyclable while it has unapplied writes, and is not reused while it is pinned.
package wal
