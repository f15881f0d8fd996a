package recovery

import (
	"errors"
	"fmt"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
)

// recoverStream returns a stream's checkpoint and later entries. It drops the entries after a gap.
func (rc *recovery) recoverStream(s *index.Stream) (core.Recovered, error) {
	r := core.Recovered{Stream: s.ID, State: s.State, Road: s.Path, Start: s.Start, Unflushed: s.MayBeTruncated}
	if s.HasCheckpoint {
		cp, err := rc.Reader.ReadCheckpoint(s.ID, s.CheckpointAt)
		if err != nil {
			var d *format.CorruptionError
			if !errors.As(err, &d) {
				return r, err
			}
			rc.markCorrupt(d, s.ID)
			if s.HasFullHistory() { // the state can be rebuilt from the entries
				s.HasCheckpoint, s.Checkpoint = false, index.CheckpointInfo{}
			} else {
				r.Headless, r.Wanted = true, s.Reclaim
				cp = &core.Checkpoint{Index: s.Checkpoint.Index, Epoch: s.Checkpoint.Epoch, Gen: s.Checkpoint.Gen, Next: s.Checkpoint.Next,
					Start: s.Checkpoint.Start}
			}
		}
		r.Checkpoint = cp
	}
	at := s.Checkpoint.Index
	for i := range s.Parts {
		p := &s.Parts[i]
		r.Bytes += p.Bytes()
		if p.Last <= at {
			continue
		}
		if p.First > at+1 {
			rc.markCorrupt(format.Corrupt(rc.Files.PartName(p), p.Pos, fmt.Errorf("entries %d to %d are missing", at+1,
				p.First-1)), s.ID)
			s.Parts, _ = format.TruncateParts(s.Parts, p.First)
			break
		}
		at = p.Last
	}
	var err error
	r.Tail, err = rc.readTail(s)
	if err != nil {
		return r, err
	}
	if n := len(r.Tail); n > 0 {
		s.Last = r.Tail[n-1].Index
	} else {
		s.Last = s.Checkpoint.Index
	}
	if s.Corruption != "" {
		s.DropAfterCorruption(&r)
	}
	r.State.Commit = min(r.State.Commit, s.Last)
	r.Damage = s.Corruption
	return r, nil
}

// readTail reads the contiguous entries above the checkpoint.
func (rc *recovery) readTail(s *index.Stream) ([]core.Entry, error) {
	var all []core.Entry
	for next := s.Checkpoint.Index + 1; ; {
		l := core.Load{Stream: s.ID, ByIndex: true, Index: next, BytesMax: format.ChunkBytes}
		es, _, err := rc.Reader.LoadOnce(&l)
		var d *format.CorruptionError
		if err != nil && !errors.As(err, &d) {
			return nil, err
		}
		if err != nil {
			rc.markCorrupt(d, s.ID)
		}
		if len(es) == 0 {
			return all, nil
		}
		for _, e := range es {
			if e.Index != next {
				rc.markCorrupt(format.Corrupt(rc.Dir.Path, 0, fmt.Errorf("entry %d is missing", next)), s.ID)
				return all, nil
			}
			all = append(all, e)
			rc.spiller.add(&all)
			next++
		}
	}
}
