package flusher

import (
	"slices"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
)

// An idle mark proves to the next recovery that a stream has lost no writes. The next write must first remove the mark,
// which costs a flush of the log. To spare sparse producers that cost, the delay before the mark doubles each time that
// a stream resumes, from the second time on. The unit is a round of the cleaner, which takes 5 seconds.
const (
	IdleRoundsMin = 4
	IdleRoundsMax = IdleRoundsMin << doublingsMax
	ResetRounds   = 720 // a pause of this length restores the shortest delay

	doublingsMax  = 5
	marksPerWrite = 512
)

// CountRoundLocked counts one round of the cleaner for a stream, and reports whether to pass the stream to MarkIdle. The
// caller holds the index lock.
func (fl *Flusher) CountRoundLocked(s *index.Stream) bool {
	if s.QuietRounds < ResetRounds {
		s.QuietRounds++
	} else {
		s.Resumptions = 0
	}
	return markDue(s)
}

// BeginAppendLocked keeps a stream's segment open, and prevents a new idle mark, until the writer clears Stream.Writing.
// It reports whether the writer must remove a mark before it appends. The caller holds the index lock.
func (fl *Flusher) BeginAppendLocked(s *index.Stream) (marked bool) {
	s.Writing, s.QuietRounds = true, 0
	marked = s.MarkedIdle || s.MarkingIdle
	if marked && s.OpenSegment(false) != nil { // a new segment needs the flush anyway
		s.Resumptions = min(s.Resumptions, doublingsMax) + 1
	}
	return marked
}

// markDue reports whether a stream has been idle for long enough, and the log records the flush of all its entries.
func markDue(s *index.Stream) bool {
	if s.MarkedIdle || s.Path != core.FlushLazy || !s.Stored || s.Removed || s.Writing || s.Corruption != "" {
		return false
	}
	if s.QuietRounds < IdleRoundsMin<<(max(s.Resumptions, 1)-1) {
		return false
	}
	p := s.OpenSegment(false)
	return p == nil || s.FlushedEnd(p) == p.End
}

// MarkIdle logs an idle mark for each of the streams that is still idle. It must not be called before the cluster knows
// of all unclean shutdowns, because a mark would hide what those have lost.
func (fl *Flusher) MarkIdle(ids []core.StreamID) error {
	for chunk := range slices.Chunk(ids, marksPerWrite) {
		locked := fl.Locks.lockAvailable(chunk) // the others wait for the next round
		err := fl.recordMarks(locked)
		fl.Locks.Unlock(locked...)
		if err != nil {
			return err
		}
	}
	return nil
}

// recordMarks logs idle marks with one flush. Call it with the streams' segment locks held.
func (fl *Flusher) recordMarks(ids []core.StreamID) error {
	batch := fl.pipeline.Acquire()
	defer fl.pipeline.Release()
	var marking []*index.Stream
	fl.index.Lock()
	for _, id := range ids {
		if s := fl.index.GetLocked(id); s != nil && markDue(s) {
			s.MarkingIdle = true
			marking = append(marking, s)
			batch.Add(format.Header{Stream: id, Kind: format.NoteWritePath, Count: format.PathIdle}, nil)
		}
	}
	fl.index.Unlock()
	if batch.Empty() {
		return nil
	}
	err := fl.pipeline.Commit(batch)
	fl.index.Lock()
	defer fl.index.Unlock()
	for _, s := range marking {
		s.MarkingIdle = false
	}
	return err
}
