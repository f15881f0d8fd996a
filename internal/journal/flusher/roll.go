package flusher

import (
	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
)

// RollGraceMs is how long a segment stays open although its timestamps say that it is old enough
// to close. Producers choose the timestamps, and may write old ones on purpose.
const RollGraceMs = 5 * 60_000

// RollAged closes the stream's open segment once it is old, because retention and compaction only
// work on closed segments. It does not wait for the next write, which may never come.
func (fl *Flusher) RollAged(s *index.Stream, now core.Stamp) (bool, error) {
	return fl.RollIf(s, func() bool { return fl.rollDue(s, now) })
}

// rollIfRequested closes the open segment after core.Write.FlushSoon, which proves to the next recovery that no write was lost.
func (fl *Flusher) rollIfRequested(s *index.Stream) error {
	_, err := fl.RollIf(s, func() bool {
		p, requested := s.OpenSegment(false), s.FlushSoon
		s.FlushSoon = false
		return requested && p != nil && p.Next > p.Base && s.Corruption == ""
	})
	return err
}

// RollIf flushes and closes the open segment if due, which is called with the index lock held, returns true.
func (fl *Flusher) RollIf(s *index.Stream, due func() bool) (bool, error) {
	fl.index.Lock()
	if !due() {
		fl.index.Unlock()
		return false, nil
	}
	flushed := *s.OpenSegment(false)
	h := fl.files.Pin(format.InSegment, flushed.File)
	fl.index.Unlock()
	if err := fl.files.SyncAndRelease(h); err != nil {
		return true, err
	}

	// A writer that sees MustRoll waits for the segment lock. One that is already appending closes the segment itself with its
	// next write.
	fl.Locks.Lock(s.ID)
	defer fl.Locks.Unlock(s.ID)
	fl.index.Lock()
	p, start := s.OpenSegment(false), s.Start
	if p != nil && p.File == flushed.File {
		s.MustRoll = true
	}
	unchanged := p != nil && *p == flushed && !s.Writing
	fl.index.Unlock()
	if !unchanged {
		return true, nil
	}
	flushed.Flags &^= format.PartOpen
	batch := fl.pipeline.Acquire()
	defer fl.pipeline.Release()
	batch.Add(format.Header{Stream: s.ID, Kind: format.NoteFlushed}, format.FlushedNote(&flushed, false))
	batch.Add(format.Header{Stream: s.ID, Kind: format.NoteTrim, Base: start}, nil) // drops it if all of it is deleted
	return true, fl.pipeline.Commit(batch)
}

// rollDue reports whether the stream has an open segment that should be closed. The caller holds the index lock.
func (fl *Flusher) rollDue(s *index.Stream, now core.Stamp) bool {
	p := s.OpenSegment(false)
	if p == nil || p.Next == p.Base || s.Corruption != "" {
		return false
	}
	if s.SeenFile != p.File || now < s.SeenAt {
		s.SeenFile, s.SeenAt = p.File, now
	}
	age, watched := fl.index.SegmentAgeLocked(s), int64(now-s.SeenAt)
	// The timestamps matter after a restart, which forgets when the segment was first seen.
	return watched >= age || watched >= RollGraceMs && (p.OlderThan(age, now) || p.Base < s.Start)
}

// dropBytesMin is the size from which dropping an open segment is worth the creation of a new file.
const dropBytesMin = 1 << 20

// DropTrimmed removes an open segment whose records are all trimmed, because a purged stream may not be written for a long
// time.
func (fl *Flusher) DropTrimmed(s *index.Stream) (bool, error) {
	if fl.trimmedSegment(s, false) == nil {
		return false, nil
	}
	fl.Locks.Lock(s.ID) // a writer that finds no open segment waits until the removal is recorded
	defer fl.Locks.Unlock(s.ID)
	old := fl.trimmedSegment(s, true)
	if old == nil {
		return false, nil
	}
	err := fl.pipeline.ReplaceSegments(s, []format.Part{*old}, format.Part{})
	if err != nil {
		fl.index.Lock()
		for i := range s.Parts {
			if p := &s.Parts[i]; p.Kind == format.InSegment && p.File == old.File {
				p.Flags |= format.PartOpen
			}
		}
		fl.index.Unlock()
	}
	return true, err
}

// trimmedSegment returns a copy of the open segment if it should be dropped, or nil. If end is set, it also closes the
// segment.
func (fl *Flusher) trimmedSegment(s *index.Stream, end bool) *format.Part {
	fl.index.Lock()
	defer fl.index.Unlock()
	p := s.OpenSegment(false)
	if p == nil || s.Writing || p.Last > s.Checkpoint.Index || p.Next > s.Start ||
		p.Bytes() < min(dropBytesMin, fl.index.SegmentBytesLocked(s)/4) {
		return nil
	}
	if end {
		p.Flags &^= format.PartOpen
	}
	old := *p
	return &old
}
