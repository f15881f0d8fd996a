// Package journal keeps everything that a node has on one data disk.
//
//	              WriteEach                       WriteLazy
//	                  |                               |
//	each road: one log for all streams      lazy road: each stream's own
//	group commit, one flush a call          segment, in the page cache
//	                  |                               |
//	          wal/NNNNNNNN.wal                seg/NNNNNNNNNNNNNNNN.seg
//	                  |                               ^
//	                Clean  -- 64 KiB a stream or more -+
//	                  |
//	                  +---- less, and checkpoints --> pack/NNNNNNNNNNNNNNNN.pack
//	                  |
//	           overwritten again
//
// The road belongs to the stream. Votes, cuts, rules and all else that must not be
// forgotten go through the log on either road. docs/FORMAT.md draws every byte.
//
// What is flushed and cannot be read back is damage: it is reported with file and
// offset and the streams concerned are left to be repaired from their peers; nothing
// is cut silently. What was never flushed and is bad is a torn end, and is cut. The
// log tells the two apart by its witness: every write names the highest sequence that
// is known to be flushed. A failed flush ends the journal: nothing is tried again.
//
// All disk access uses [vfs.FS], so that tests and the simulator can replace the disk.
//
// The bytes (frame.go, log.go, core/varint) know neither files nor streams at hand: what is
// read is believed only after its CRC fits, and no length before the bytes are there.
//
// An idle stream costs a struct of a few hundred bytes: no goroutine, no open file,
// no buffer. The package reads no clock, and starts no goroutine but those that
// flush many segments at once.
package journal
