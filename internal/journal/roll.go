package journal

import (
	"math"

	"trine/internal/core"
)

// rollGraceMs is how long a segment stays open although its timestamps say that it is old enough
// to close. Producers choose the timestamps, and may write old ones on purpose.
const rollGraceMs = 5 * 60_000

// segmentAge returns the age in milliseconds at which the stream's segments are closed. Call it
// with mu held.
func (j *Journal) segmentAge(s *stream) int64 {
	if s.keep == nil {
		return math.MaxInt64
	}
	age := s.keep.SegmentAgeMs()
	if lag := j.local[s.id].MaxCompactionLagMs; lag > 0 && s.keep.Compact {
		age = min(age, lag)
	}
	return age
}

// spans reports whether a record with the timestamp to is too much younger than one with the
// timestamp from to share a part with it, given the stream's segment age.
func spans(from, to core.Stamp, age int64) bool {
	return from >= 0 && int64(to-from) > max(age, core.MinSegmentSpanMs)
}

// olderThan reports whether the part has records, and the first is at least age milliseconds old.
// A record without a timestamp counts as written in 1970.
func (p *part) olderThan(age int64, now core.Stamp) bool {
	return p.next > p.base && int64(now-p.oldest) >= age
}

// rollAged closes the stream's open segment once it is old, because retention and compaction only
// work on closed segments. It does not wait for the next write, which may never come.
func (j *Journal) rollAged(s *stream, now core.Stamp) (bool, error) {
	return j.rollIf(s, func() bool { return j.rollDue(s, now) })
}

// rollIfRequested closes the open segment after core.Write.FlushSoon, which proves to the next recovery that no write was lost.
func (j *Journal) rollIfRequested(s *stream) error {
	_, err := j.rollIf(s, func() bool {
		p, requested := s.open(false), s.flushSoon
		s.flushSoon = false
		return requested && p != nil && p.next > p.base && s.damage == ""
	})
	return err
}

// rollIf flushes and closes the open segment if due, which is called with mu held, returns true.
func (j *Journal) rollIf(s *stream, due func() bool) (bool, error) {
	j.mu.Lock()
	if !due() {
		j.mu.Unlock()
		return false, nil
	}
	flushed := *s.open(false)
	h := j.pin(inSegment, flushed.file)
	j.mu.Unlock()
	if err := j.sync(h); err != nil {
		return true, err
	}

	// A writer that sees roll waits for shape before it touches the segment. One that is
	// appending already closes the segment itself with its next write.
	j.shape.lock(s.id)
	defer j.shape.unlock(s.id)
	j.mu.Lock()
	p, start := s.open(false), s.start
	if p != nil && p.file == flushed.file {
		s.roll = true
	}
	unchanged := p != nil && *p == flushed && !s.writing
	j.mu.Unlock()
	if !unchanged {
		return true, nil
	}
	flushed.flags &^= partOpen
	j.ownMu.Lock()
	defer j.ownMu.Unlock()
	j.own.Reset()
	j.own.Add(Head{Stream: s.id, Kind: NoteFlushed}, flushedNote(&flushed, false))
	j.own.Add(Head{Stream: s.id, Kind: NoteTrim, Base: start}, nil) // drops it if all of it is deleted
	return true, j.commit(&j.own)
}

// rollDue reports whether the stream has an open segment that should be closed. Call it with mu
// held.
func (j *Journal) rollDue(s *stream, now core.Stamp) bool {
	p := s.open(false)
	if p == nil || p.next == p.base || s.damage != "" {
		return false
	}
	if s.seenFile != p.file || now < s.seenAt {
		s.seenFile, s.seenAt = p.file, now
	}
	age, watched := j.segmentAge(s), int64(now-s.seenAt)
	// The timestamps matter after a restart, which forgets when the segment was first seen.
	return watched >= age || watched >= rollGraceMs && (p.olderThan(age, now) || p.base < s.start)
}
