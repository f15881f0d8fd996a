// Package journal is the storage engine. A [Journal] stores all streams on one node's data disk. Package node and
// the simulator use it. Start with [Open], write.go and read.go; docs/internals/FORMAT.md specifies the files.
//
// There are two write paths, which the code calls roads:
//
//	          WriteEach                         WriteLazy
//	              |                                 |
//	one write-ahead log for all streams;    one segment per stream;
//	group commit, one flush per call        written to the page cache
//	              |                                 |
//	      wal/NNNNNNNN.wal                  seg/NNNNNNNNNNNNNNNN.seg
//	              |                                 ^
//	            Clean -- 64 KiB or more of a stream +
//	              |
//	              +---- less, and checkpoints --> pack/NNNNNNNNNNNNNNNN.pack
//	              |
//	      the file is reused
//
// Each stream uses one path for its entries. Votes, truncations, retention rules and other state that must be
// durable always go through the write-ahead log. A large entry of the synced path bypasses the log (large.go).
//
// The unsynced path may have several writers ([Journal.NewLazyWriter]), each with its own streams. They wait for
// each other only in the write-ahead log.
//
// Flushed data that cannot be read back is corrupt. The journal reports the file and offset, and leaves the affected
// streams to be repaired from other replicas; it never truncates them silently. Invalid data that was never flushed
// is a torn write, and is truncated. To tell the two apart, every write to the log records the highest sequence
// number that is known to be flushed (the "witness"). A failed flush is never retried, and the journal accepts no
// writes after it. The next process does not trust what that flush left in the page cache (recovery.go).
//
// The cleaner (clean.go) frees disk space. memory.go limits the memory that it and recovery use.
//
// A read copies and verifies its entries. If a client reads them again soon, they can be sent from a mapped segment
// instead (mapped.go).
//
// All disk access uses [vfs.FS], so that tests and the simulator can replace the disk. The codecs (frame.go, log.go
// and core/varint) are independent of files and streams. They trust data only after verifying its CRC, and check
// every length against the available bytes.
//
// An idle stream costs a few hundred bytes of memory, and no goroutine, open file or buffer. The package reads no
// clock, and starts goroutines only to flush many files in parallel.
package journal
