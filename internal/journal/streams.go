package journal

import (
	"trine/internal/core"
	"trine/internal/journal/writer"
)

// WriteEach stores writes through the write-ahead log, with one flush for all, after that of the segments of large
// entries. A rejected write has no effect, and later writes that change the same stream's log are rejected too. After an
// error, the outcome of the writes is unknown, and the journal accepts no more.
func (j *Journal) WriteEach(ws []core.Write) ([]writer.Rejection, error) { return j.synced.Write(ws) }

// WriteLazy appends entries to their streams' segments, and returns when they are in the page cache. Votes, truncations,
// installs, removals, rules and trims are flushed through the log. The cleaner stores a checkpoint once its entries are
// flushed. The results are those of WriteEach.
func (j *Journal) WriteLazy(ws []core.Write) ([]writer.Rejection, error) { return j.unsynced.Write(ws) }

// SlowStreams returns the streams for which one of the writes would make WriteLazy wait for the disk. Pass their writes to
// the WriteSlow method of another writer.
func (j *Journal) SlowStreams(ws []core.Write) []core.StreamID { return j.writers.SlowStreams(ws) }

// WriteFill stores writes that have only catch-up entries, at the pace that clients leave. They bypass the log, and are
// flushed by a write with Sync, or else by their install.
func (j *Journal) WriteFill(ws []core.Write) ([]writer.Rejection, error) {
	return j.catchUp.WriteCatchUp(ws)
}

// NewLazyWriter returns an additional writer for the unsynced path. It needs no cleanup.
func (j *Journal) NewLazyWriter() *writer.Unsynced { return j.writers.NewUnsynced() }

// NewLargeWriter returns a writer for the writes that IsLarge selects.
func (j *Journal) NewLargeWriter() *writer.Large { return j.writers.NewLarge() }

// IsLarge reports whether w should be passed to a large writer, so that other writes need not wait for it.
func (j *Journal) IsLarge(w *core.Write) bool { return j.writers.IsLarge(w) }

// RecordFlush records the last flush in the log, if no write has done so. The node calls it after 10 ms without a write.
func (j *Journal) RecordFlush() error { return j.pipeline.RecordFlush() }

// Load returns entries of a stream in order. See [reader.Reader.Load].
func (j *Journal) Load(l core.Load) ([]core.Entry, error) { return j.reader.Load(l) }

// FindStamp returns the offset and timestamp of the first record at or after a time, or -1. It may be uncommitted.
func (j *Journal) FindStamp(id core.StreamID, stamp core.Stamp) (core.Offset, core.Stamp, error) {
	return j.reader.FindStamp(id, stamp)
}

// MarkUndecodable counts a stream as corrupt until the batch at an offset is deleted. It reports whether that batch was
// marked before.
func (j *Journal) MarkUndecodable(id core.StreamID, at core.Offset, cause error) bool {
	return j.index.MarkUndecodable(id, at, cause)
}

// Clean frees disk space, within a budget of copied bytes. See [cleaner.Cleaner.Clean].
func (j *Journal) Clean(now core.Stamp, budget int64) error { return j.cleaner.Clean(now, budget) }

// EnforceOverdue applies the retention limits while Clean is busy. See [cleaner.Cleaner.EnforceOverdue].
func (j *Journal) EnforceOverdue(now core.Stamp) error { return j.cleaner.EnforceOverdue(now) }

// FlushOverdue flushes the streams whose oldest unflushed write has reached its age limit.
func (j *Journal) FlushOverdue(now core.Stamp) error { return j.flusher.FlushOverdue(now) }

// SetLocalRules replaces a stream's local rules. They outlast its removal, until the caller sets the zero value.
func (j *Journal) SetLocalRules(id core.StreamID, rules core.LocalRules) {
	j.flusher.SetLocalRules(id, rules)
}
