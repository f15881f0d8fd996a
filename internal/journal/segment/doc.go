// Package segment builds and scans the files that contain the entries of one stream. The cleaner and large writes use a
// [Builder], and recovery uses a [Scanner]. Package writer appends to open segments.
//
//	entries ──▶ Builder ──▶ │ header │ frame │ frame │ ... ──▶ Scanner ──▶ frames
//
// # Invariants
//
//   - The part that Builder.Finish returns is flushed. The caller must flush the directory before anything refers to
//     it, and remove the file after an error.
//   - A builder flushes in chunks, so that it never delays the log's flushes for long.
//   - A scanner never allocates more than the file contains, whatever a header claims.
package segment
