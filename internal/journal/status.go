package journal

import (
	"trine/internal/core"
	"trine/internal/journal/wal"
)

// Stats counts what a journal did since it was opened.
type Stats struct {
	Streams      int
	LogFiles     int   // live
	LogBytes     int64 // written to the log
	LogWrites    int64
	Flushes      int64 // of the log
	SegmentBytes int64 // appended to segments instead of the log, except by large writes
	Unflushed    int64 // bytes of those that are not known to be flushed, now
	CopiedBytes  int64 // copied by the cleaner
	Recycled     int64 // files of the log
	Damaged      int   // streams
	FilesOpen    int
	FlushTimes   wal.FlushTimes // of the log
}

// Stats returns the journal's counters. It never waits for the disk.
func (j *Journal) Stats() Stats {
	log := j.log.Stats()
	s := Stats{LogFiles: len(j.log.Files.All()), LogBytes: log.Bytes, LogWrites: log.Writes, Flushes: log.Flushes,
		Recycled: log.Recycled, FlushTimes: log.FlushTimes, Unflushed: j.flusher.UnflushedBytes(),
		CopiedBytes: j.cleaner.CopiedBytes(), FilesOpen: j.files.Len()}
	s.Streams, s.Damaged = j.index.Count()
	s.SegmentBytes, _ = j.writers.SegmentBytes()
	return s
}

// Usage returns the size of one stream, or of all if id is 0, and the free space at which NearlyFull begins to report
// true. It does not access the disk.
func (j *Journal) Usage(id core.StreamID) core.DiskUsage {
	return core.DiskUsage{Reserved: j.dir.LowSpaceBytes(), Streams: j.index.Usage(id)}
}

// NearlyFull reports whether little more than the reserve is free. Callers should then avoid optional writes.
func (j *Journal) NearlyFull() bool { return j.dir.NearlyFull() }

// Bytes returns the size of a stream on the disk.
func (j *Journal) Bytes(id core.StreamID) int64 { return j.index.Bytes(id) }

// BytesFrom returns an estimate and a lower bound for the size of a stream's records from an offset on.
func (j *Journal) BytesFrom(id core.StreamID, from core.Offset) (estimate, atLeast int64) {
	return j.index.BytesFrom(id, from)
}

// Damage describes the corruption in a stream, or returns "" if none is known.
func (j *Journal) Damage(id core.StreamID) string { return j.index.Corruption(id) }

// DamagedStreams returns the streams for which Damage returns a text, in ascending order.
func (j *Journal) DamagedStreams() []core.StreamID { return j.index.CorruptStreams() }
