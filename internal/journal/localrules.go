package journal

import (
	"slices"

	"trine/internal/core"
)

// SetLocalRules replaces a stream's local rules. They last until the journal is closed, also if
// the stream is removed, so the caller sets the zero value when it no longer needs them. It may be
// called from any goroutine.
func (j *Journal) SetLocalRules(id core.StreamID, rules core.LocalRules) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if rules == (core.LocalRules{}) {
		delete(j.local, id)
		delete(j.unflushed, id)
		return
	}
	j.local[id] = rules
}

// backlog is what a stream with a flush limit has written since it was last flushed for that limit.
type backlog struct {
	records int64
	since   core.Stamp // no record was written earlier
}

// countUnflushed counts entries that were appended to the stream's open segment, and reports
// whether the segment must be flushed before the write completes. Call it with mu held.
func (j *Journal) countUnflushed(id core.StreamID, entries []core.Entry) bool {
	rules := j.local[id]
	if rules.FlushMs == 0 && rules.FlushRecords == 0 {
		return false
	}
	b, known := j.unflushed[id]
	if !known {
		b.since = j.flushClock
	}
	for i := range entries {
		b.records += int64(entries[i].Count)
	}
	j.unflushed[id] = b
	return rules.FlushRecords > 0 && b.records >= rules.FlushRecords
}

// FlushOverdue flushes the streams whose oldest unflushed write has reached LocalRules.FlushMs or flushAgeMs.
// The caller's interval determines how late that may happen. It runs beside the cleaner, which can
// be busy with one compaction for a long time.
func (j *Journal) FlushOverdue(now core.Stamp) error {
	if err := j.writable(); err != nil {
		return err
	}
	j.mu.Lock()
	due := j.aging.advance(j.flushClock, now)
	j.flushClock = now
	for id, b := range j.unflushed {
		if limit := j.local[id].FlushMs; limit > 0 && (int64(now-b.since) >= limit || now < b.since) {
			due = append(due, id)
		}
	}
	j.mu.Unlock()
	slices.Sort(due)
	return j.flushBacklogs(slices.Compact(due))
}

// flushBacklogs flushes the open segments of the streams. It records nothing in the log: recovery
// reads an open segment as far as its frames are intact.
func (j *Journal) flushBacklogs(ids []core.StreamID) error {
	if len(ids) == 0 {
		return nil
	}
	var files []*handle
	j.mu.Lock()
	for _, id := range ids {
		delete(j.unflushed, id)
		if s := j.streams[id]; s != nil && s.open(false) != nil {
			s.dirty = false
			files = append(files, j.pin(inSegment, s.open(false).file))
		}
	}
	j.mu.Unlock()
	if err := j.syncAll(files, true); err != nil {
		return j.fail(err)
	}
	return nil
}
