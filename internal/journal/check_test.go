package journal

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"testing"

	"trine/internal/core"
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
		expectError(t, want, f.j.checkAll(), want)
	}
}

// checkAll is Check with the invariants that involve several streams.
func (j *Journal) checkAll() error {
	if j.dir.Writable() != nil {
		return nil
	}
	if locked := j.flusher.Locks.Held(); len(locked) > 0 {
		return fmt.Errorf("journal: the segments of streams %v are still locked", locked)
	}
	streams := j.index.IDsLocked()
	return cmp.Or(j.Check(), j.checkSharedFiles(streams), j.checkRelations(streams))
}

// checkSharedFiles verifies that no log file or pack was recycled while an intact stream had data in it.
func (j *Journal) checkSharedFiles(streams []core.StreamID) error {
	live := map[format.FileID]bool{}
	for _, f := range j.log.Files.Live() {
		live[format.FileID{Kind: format.InLog, Number: f.Gen}] = true
	}
	for _, p := range j.cleaner.Recycler.Packs() {
		live[format.FileID{Kind: format.InPack, Number: p.Number}] = true
	}
	for _, gen := range j.files.Kept(0, math.MaxUint64) {
		live[format.FileID{Kind: format.InKept, Number: gen}] = true
	}
	recycled := func(kind format.FileKind, file uint64) bool {
		return kind != format.InSegment && !live[format.FileID{Kind: kind, Number: file}]
	}
	for _, id := range streams {
		s := j.index.GetLocked(id)
		if s.Corruption != "" {
			continue
		}
		if at := s.CheckpointAt; s.HasCheckpoint && recycled(at.Kind, at.File) {
			return fmt.Errorf("journal: stream %d: its checkpoint at %+v is in a recycled file", id, at)
		}
		for _, p := range slices.Concat(s.Parts, s.CatchUp) {
			if recycled(p.Kind, p.File) {
				return fmt.Errorf("journal: stream %d: part %+v is in a recycled file", id, p)
			}
		}
	}
	return nil
}

// checkRelations verifies that each segment belongs to one stream and that its number cannot be assigned again, and that
// the flusher's queue has exactly the streams that count as queued.
func (j *Journal) checkRelations(streams []core.StreamID) error {
	owners, queued := map[uint64]core.StreamID{}, map[*index.Stream]int{}
	for _, s := range j.flusher.QueuedLocked() {
		queued[s]++
	}
	files := j.files.Snapshot()
	for _, id := range streams {
		s := j.index.GetLocked(id)
		if queued[s] > 1 || s.Queued != (queued[s] == 1) {
			return fmt.Errorf("journal: stream %d has Queued=%t, but is in the flusher's queue %d times", id, s.Queued, queued[s])
		}
		for _, n := range append(format.SegmentNumbers(s.Parts), format.SegmentNumbers(s.CatchUp)...) {
			if owner, used := owners[n]; used && owner != id {
				return fmt.Errorf("journal: streams %d and %d share segment %d", owner, id, n)
			} else if n > files.LastNumber {
				return fmt.Errorf("journal: stream %d has segment %d, but the last assigned number is %d", id, n, files.LastNumber)
			}
			owners[n] = id
		}
	}
	return nil
}
