package journal

import "trine/internal/core"

const (
	// flushAgeMs is the age at which a write of the unsynced path is flushed, if nothing else has flushed it.
	flushAgeMs = 5000
	// agedFlushEveryMs limits those flushes to 200 per second, so that many slow streams cannot occupy the disk.
	agedFlushEveryMs = 5
)

// flushQueue orders the streams of the unsynced path by their oldest unflushed write. It is guarded by Journal.mu.
type flushQueue struct {
	elapsed int64 // milliseconds; unlike the caller's time, it never decreases
	entries []flushDeadline
}

// flushDeadline is obsolete if its stream has been flushed since it was added.
type flushDeadline struct {
	s  *stream
	at int64
}

// written records a write to a stream's open segment. A flush clears stream.dirty before it begins.
func (q *flushQueue) written(s *stream) {
	if at := q.elapsed + flushAgeMs; !s.dirty && s.flushAt != at {
		s.flushAt = at
		q.entries = append(q.entries, flushDeadline{s, at})
	}
	s.dirty = true
}

// advance returns the streams to flush after the time has moved from before, which is 0 at first, to now.
func (q *flushQueue) advance(before, now core.Stamp) (due []core.StreamID) {
	if before == 0 || now <= before {
		return nil
	}
	q.elapsed += int64(min(now-before, flushAgeMs))
	limit := int(min(now-before, 1000)+agedFlushEveryMs-1) / agedFlushEveryMs
	for len(q.entries) > 0 && q.entries[0].at <= q.elapsed && len(due) < limit {
		e := q.entries[0]
		q.entries[0], q.entries = flushDeadline{}, q.entries[1:]
		if e.s.dirty && e.s.flushAt == e.at {
			due = append(due, e.s.id)
		}
	}
	return due
}
