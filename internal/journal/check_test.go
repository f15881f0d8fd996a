package journal

import (
	"testing"

	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/journaltest"
)

func TestCheckReportsEachViolation(t *testing.T) {
	// Stream 1 has entries 1 and 2 in a closed segment, a checkpoint at 2, and entry 3 in the log. Stream 2 has two
	// unflushed entries in an open segment.
	for want, violate := range map[string]func(j *Journal, synced, lazy *index.Stream){
		"the index has applied 1": func(j *Journal, _, _ *index.Stream) { j.index.EndRecovery(1) },
		"still locked":            func(j *Journal, _, _ *index.Stream) { j.flusher.Locks.Lock(1) },
		"still in progress":       func(_ *Journal, _, s *index.Stream) { s.Writing = true },
		"it is not stored":        func(_ *Journal, s, _ *index.Stream) { s.Removed = true },
		"ends before it begins":   func(_ *Journal, s, _ *index.Stream) { s.Parts[0].End = 0 },
		"not a segment at the":    func(_ *Journal, s, _ *index.Stream) { s.Parts[0].Flags |= format.PartOpen },
		"overlaps":                func(_ *Journal, s, _ *index.Stream) { s.Parts[0].Next++ },
		"1 to 2 are missing":      func(_ *Journal, s, _ *index.Stream) { s.Parts, s.Checkpoint.Index = s.Parts[1:], 0 },
		"the last index is 4":     func(_ *Journal, s, _ *index.Stream) { s.Last++ },
		"its checkpoint at":       func(_ *Journal, s, _ *index.Stream) { s.CheckpointAt.Kind = format.InPack },
		"is in a recycled file":   func(_ *Journal, s, _ *index.Stream) { s.Parts[1].File++ },
		"records a flush of":      func(_ *Journal, _, s *index.Stream) { s.Durable = &format.Part{File: s.Parts[0].File, End: 1 << 20} },
		"not scheduled":           func(_ *Journal, _, s *index.Stream) { s.Queued = false },
		"marked as idle":          func(_ *Journal, _, s *index.Stream) { s.MarkedIdle = true },
		"up to 0 are flushed":     func(_ *Journal, _, s *index.Stream) { s.Checkpoint.Index = 1 },
		"queue 2 times":           func(j *Journal, _, s *index.Stream) { s.Queued = false; j.flusher.EnqueueLocked(s) },
		"share segment":           func(_ *Journal, s, other *index.Stream) { s.Parts[0].File = other.Parts[0].File },
		"last assigned number":    func(_ *Journal, s, _ *index.Stream) { s.Parts[0].File = 99 },
	} {
		f := newFixture(t)
		f.append(1, journaltest.Unsynced, 200, 200)
		f.checkpoint(1, 2)
		f.append(1, journaltest.Synced, 200)
		f.append(2, journaltest.Unsynced, 200, 200)
		violate(f.j, f.j.index.GetLocked(1), f.j.index.GetLocked(2))
		expectError(t, want, f.j.Check(), want)
	}
}
