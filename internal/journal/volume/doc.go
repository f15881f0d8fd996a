// Package volume schedules the background writes of a data directory. A [Scheduler] wraps the file system, and writes
// segments and packs from the page cache to the disk in small pieces. The disk's queue therefore stays short, and a flush
// of the write-ahead log, which never waits here, finds little in front of it.
//
//	WriteAt ──▶ page cache ──▶ queue of the file's class ──▶ window ──▶ disk
//
// The classes are served in this order, and the files of one class take turns:
//
//	flushing    a caller of Sync waits, for example to close a segment
//	live        appended by clients; their writer waits only while the disk is far behind ([Scheduler.Congested])
//	background  catching up and cleaning ([Scheduler.Pace]); gets every eighth piece while live files wait
//
// The window limits the bytes in flight. It follows the latency of the pieces (window.go), so it needs no setting.
//
// # Invariants
//
//   - Only Sync makes data durable. The scheduler decides when pages are written, and a piece that it omits is harmless.
//   - A failed piece counts as a failed flush. No later Sync succeeds, because the kernel may report the error only once.
//   - No lock is held during I/O, and an idle scheduler has no goroutine and no open file.
package volume
