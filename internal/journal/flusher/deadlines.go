package flusher

import (
	"trine/internal/core"
	"trine/internal/journal/index"
)

const (
	// FlushAgeMs is the age at which a write of the unsynced path is flushed, if nothing else has flushed it.
	FlushAgeMs = 5000
	// AgedFlushEveryMs limits those flushes to 200 per second, so that many slow streams cannot occupy the disk. The flushes
	// of idle streams share this limit: see flushBudget.
	AgedFlushEveryMs = 5
	// flushEarlyMs is how much earlier a stream is flushed if another one is due, so that they share the file system's
	// journal commit.
	flushEarlyMs = 500
)

// deadlineQueue orders the streams of the unsynced path by their oldest unflushed write. It is guarded by the index lock.
type deadlineQueue struct {
	elapsed int64 // milliseconds; unlike the caller's time, it never decreases
	entries []flushDeadline
}

// written records a write to a stream's open segment. A flush clears Stream.Dirty before it begins.
func (q *deadlineQueue) written(s *index.Stream) {
	if at := q.elapsed + FlushAgeMs; !s.Dirty && s.FlushAt != at {
		s.FlushAt = at
		q.entries = append(q.entries, flushDeadline{s, at})
	}
	s.Dirty = true
}

// advance returns the streams to flush after the time has moved from before, which is 0 at first, to now.
func (q *deadlineQueue) advance(before, now core.Stamp) (due []core.StreamID) {
	if before == 0 || now <= before {
		return nil
	}
	q.elapsed += int64(min(now-before, FlushAgeMs))
	limit := int(min(now-before, 1000)+AgedFlushEveryMs-1) / AgedFlushEveryMs
	for until := q.elapsed; len(q.entries) > 0 && q.entries[0].at <= until && len(due) < limit; {
		e := q.entries[0]
		q.entries[0], q.entries = flushDeadline{}, q.entries[1:]
		if e.s.Dirty && e.s.FlushAt == e.at {
			due, until = append(due, e.s.ID), q.elapsed+flushEarlyMs
		}
	}
	return due
}

// flushDeadline is obsolete if its stream has been flushed since it was added.
type flushDeadline struct {
	s  *index.Stream
	at int64
}
