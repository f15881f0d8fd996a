package journal

import (
	"cmp"
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
)

// Check returns an error if the journal violates one of its invariants. It is for the simulator and for tests, so it
// changes nothing and does not access the disk. No other call may be running. A journal that has stopped always passes.
//
// If streams are specified, such as those of a write, it checks only those, and not the files that they share.
func (j *Journal) Check(streams ...core.StreamID) error {
	if j.dir.Writable() != nil {
		return nil
	}
	logged, locked := j.log.State().Seq, j.flusher.Locks.Held()
	j.index.Lock()
	defer j.index.Unlock()
	switch applied := j.index.AppliedLocked(); {
	case applied != logged:
		return fmt.Errorf("journal: the log has %d writes, but the index has applied %d", logged, applied)
	case len(locked) > 0:
		return fmt.Errorf("journal: the segments of streams %v are still locked", locked)
	}
	all := len(streams) == 0
	if all {
		streams = j.index.IDsLocked()
	}
	for _, id := range streams {
		if s := j.index.GetLocked(id); s != nil {
			if err := s.Check(); err != nil {
				return fmt.Errorf("journal: stream %d: %w", id, err)
			}
		}
	}
	if !all {
		return nil
	}
	return cmp.Or(j.checkSharedFiles(streams), j.checkRelations(streams))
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
