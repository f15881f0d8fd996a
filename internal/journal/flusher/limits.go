package flusher

import (
	"slices"

	"trine/internal/core"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
)

// SetLocalRules replaces a stream's local rules. They last until the journal is closed, also if
// the stream is removed, so the caller sets the zero value when it no longer needs them. It may be
// called from any goroutine.
func (fl *Flusher) SetLocalRules(id core.StreamID, rules core.LocalRules) {
	fl.index.Lock()
	defer fl.index.Unlock()
	fl.index.SetRulesLocked(id, rules)
	if rules == (core.LocalRules{}) {
		delete(fl.unflushed, id)
	}
}

// backlog is what a stream with a flush limit has written since it was last flushed for that limit.
type backlog struct {
	records int64
	since   core.Stamp // no record was written earlier
}

// BacklogsLocked returns how many streams with a flush limit have unflushed writes. The caller holds the index lock.
func (fl *Flusher) BacklogsLocked() int { return len(fl.unflushed) }

// CountUnflushedLocked counts entries that were appended to the stream's open segment, and reports whether the segment must be
// flushed before the write completes. The caller holds the index lock.
func (fl *Flusher) CountUnflushedLocked(id core.StreamID, entries []core.Entry) bool {
	rules := fl.index.RulesLocked(id)
	if rules.FlushMs == 0 && rules.FlushRecords == 0 {
		return false
	}
	b, known := fl.unflushed[id]
	if !known {
		b.since = fl.flushClock
	}
	for i := range entries {
		b.records += int64(entries[i].Count)
	}
	fl.unflushed[id] = b
	return rules.FlushRecords > 0 && b.records >= rules.FlushRecords
}

// MarkDirtyLocked records a write to a stream's open segment. The caller holds the index lock.
func (fl *Flusher) MarkDirtyLocked(s *index.Stream) { fl.deadlines.written(s) }

// FlushOverdue flushes the streams whose oldest unflushed write has reached LocalRules.FlushMs or FlushAgeMs. The caller's
// interval determines how late that may happen. It runs beside the cleaner, which can be busy with one compaction for a
// long time.
func (fl *Flusher) FlushOverdue(now core.Stamp) error {
	if err := fl.dir.Writable(); err != nil {
		return err
	}
	fl.index.Lock()
	due := fl.deadlines.advance(fl.flushClock, now)
	fl.budget.charge(len(due))
	fl.flushClock = now
	for id, b := range fl.unflushed {
		if limit := fl.index.RulesLocked(id).FlushMs; limit > 0 && (int64(now-b.since) >= limit || now < b.since) {
			due = append(due, id)
		}
	}
	fl.index.Unlock()
	slices.Sort(due)
	return fl.SyncStreams(slices.Compact(due))
}

// segmentEnd identifies the content of an open segment, which only grows.
type segmentEnd struct {
	file uint64
	end  int64
}

func endOf(p *format.Part) segmentEnd { return segmentEnd{p.File, p.End} }

// SyncStreams flushes the open segments of the streams. It records nothing in the log: recovery
// reads an open segment as far as its frames are intact. FlushDue records the flush later, without repeating it.
func (fl *Flusher) SyncStreams(ids []core.StreamID) error {
	if len(ids) == 0 {
		return nil
	}
	var files []*filecache.Handle
	ends := make(map[*index.Stream]segmentEnd, len(ids))
	fl.index.Lock()
	for _, id := range ids {
		delete(fl.unflushed, id)
		if s := fl.index.GetLocked(id); s != nil && s.OpenSegment(false) != nil {
			s.Dirty, ends[s] = false, endOf(s.OpenSegment(false))
			files = append(files, fl.files.Pin(format.InSegment, s.OpenSegment(false).File))
		}
	}
	fl.index.Unlock()
	if err := fl.files.SyncAll(files, true); err != nil {
		return fl.dir.Fail(err)
	}
	fl.index.Lock()
	defer fl.index.Unlock()
	for s, end := range ends {
		if s.Queued { // otherwise nothing would remove the entry
			fl.synced[s] = end
		}
	}
	return nil
}
