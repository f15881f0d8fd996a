// Package journal is the storage engine. A [Journal] stores all streams of one node's data directory. Package node and
// the simulator use it, and docs/internals/FORMAT.md specifies the files.
//
// Each subject has a component in a subpackage. A Journal creates the components (journal.go), and forwards calls to
// them. Read the packages index, commit and writer first.
//
// # Terms
//
//	frame             the unit of storage: an entry or a note, with a checksum
//	note              a frame that changes a stream's local state, such as its vote or its start offset
//	part              a byte range of one file with consecutive entries of one stream
//	segment           a file with entries of one stream; it is open while the unsynced path appends to it
//	idle mark         a note that all entries of an unsynced stream are flushed; a writer removes it before it appends
//	pack              a file with the live data of many streams, copied from the write-ahead log
//	kept file         a full file of the write-ahead log whose entries stay in place
//	span              a part whose entries are spread over several kept files
//	catch-up entries  entries that a replica has fetched; they stay separate until it installs a checkpoint
//	reclaim           a queue's list of the offsets that it still needs
//
// # Write paths
//
//	    synced (WriteEach)                   unsynced (WriteLazy)
//	            │                                     │
//	one log for all streams,               one open segment per stream,
//	one flush per call                     written to the page cache
//	            ▼                                     ▼
//	        wal/*.wal ── Clean: 64 KiB or more ──▶ seg/*.seg
//	            ├─────── less, and checkpoints ──▶ pack/*.pack
//	            └─────── a mostly live file ─────▶ wal/*.kept
//
// Each stream uses one path for its entries. Notes always go through the log. On the synced path, large entries are flushed
// to a segment instead, and the log then records only their location.
//
// # Components
//
// A component imports only those that are listed before it, and never this package. Package lint checks this.
//
//	vfs        the file system interface; package overlay wraps it for inspections
//	volume     schedules the writeback of segments and packs
//	format     frames, parts, notes and file headers
//	datadir    paths, free space, and the stop after a disk error
//	identity   the disk ID, the format version and the run history
//	wal        the write-ahead log
//	filecache  open files, pins and deferred removal
//	index      the state of each stream, and the locations of its entries
//	commit     appends to the log, flushes, and updates the index in order
//	segment    builds and scans segments
//	pack       writes and reads packs
//	kept       writes and reads the tables of kept files
//	flusher    flushes and closes open segments, and marks idle streams
//	reader     loads entries; has the read caches
//	writer     validates and performs writes
//	cleaner    schedules its subpackages: rewrite, compaction, reclaim, retention, collect and recycle
//	recovery   restores the other components at startup
//
// To test a component, create what it needs with package journaltest/rig. The tests in this package cover the whole
// journal, with crashes and disk errors.
//
// # Locks
//
// Locks are taken in this order. The first three are held during disk I/O, and the last two never are. The cleaner's
// own lock precedes all of them, and is also held during I/O.
//
//  1. A stream's segment lock (flusher.SegmentLocks).
//  2. The shared batch (commit.Pipeline.Acquire).
//  3. The log's flush lock, and then its write lock.
//  4. The index lock.
//  5. The lock of the reader's frame tables, or that of the file cache and then that of wal.FileSet.
//
// The other locks are private to one component, which does not take the first four while it holds them. The exception
// is a disk error, which takes the index lock to wake waiting commits.
//
// # Invariants
//
// [Journal.Check] verifies those that concern a stream's state in memory.
//
//   - The index shows only flushed writes, in the order of the log. Only the entries of open segments are ahead of the
//     disk.
//   - Flushed data that cannot be read is reported as corrupt, and never truncated silently. Invalid data that was
//     never flushed is a torn write, and is truncated.
//   - A failed flush is never retried, and nothing is written after it.
//   - All disk access uses [vfs.FS]. No stored byte depends on the system clock, and goroutines are started only for
//     Options.FlushesAtOnce and Options.Writeback, so the simulator is deterministic.
//   - An idle stream costs a few hundred bytes of memory, and no goroutine, open file or buffer.
package journal
