package index

import (
	"cmp"
	"errors"
	"fmt"

	"trine/internal/journal/format"
)

// Check returns an error if the stream violates an invariant that holds while no call of the journal is running.
func (s *Stream) Check() error {
	switch {
	case s.Writing || s.MarkingIdle:
		return errors.New("a write or an idle mark is still in progress")
	case (s.Removed || !s.Stored) && (len(s.Parts)+len(s.CatchUp) > 0 || s.HasCheckpoint):
		return errors.New("it has data although it is not stored")
	case s.Corruption != "": // recovery keeps whatever it can read
		return nil
	}
	return cmp.Or(checkOrder(s.Parts), checkOrder(s.CatchUp), s.checkTail(), s.checkFlushState())
}

func checkOrder(ps []format.Part) error {
	for i := range ps {
		switch p := &ps[i]; {
		case p.Last < p.First-1 || p.Next < p.Base || p.End < p.Pos:
			return fmt.Errorf("part %+v ends before it begins", *p)
		case p.Flags&format.PartOpen != 0 && (i < len(ps)-1 || p.Kind != format.InSegment):
			return fmt.Errorf("part %+v is open, but is not a segment at the end", *p)
		case i > 0 && (p.First <= ps[i-1].Last || p.Base < ps[i-1].Next):
			return fmt.Errorf("part %+v overlaps its predecessor %+v", *p, ps[i-1])
		}
	}
	return nil
}

// checkTail verifies that the parts have exactly the entries from the checkpoint to the last index.
func (s *Stream) checkTail() error {
	last := s.Checkpoint.Index
	for i := range s.Parts {
		p := &s.Parts[i]
		if p.First > last+1 {
			return fmt.Errorf("entries %d to %d are missing after the checkpoint at %d", last+1, p.First-1, s.Checkpoint.Index)
		}
		last = max(last, p.Last)
	}
	if last != s.Last {
		return fmt.Errorf("the last index is %d, but the checkpoint and the parts end at %d", s.Last, last)
	}
	return nil
}

// checkFlushState verifies that nothing on the disk relies on unflushed entries, and that they will be flushed.
func (s *Stream) checkFlushState() error {
	p := s.OpenSegment(false)
	unflushed := p != nil && s.FlushedEnd(p) < p.End
	switch {
	case p != nil && s.FlushedEnd(p) > p.End:
		return fmt.Errorf("segment %d has %d bytes, but the log records a flush of %d", p.File, p.End, s.FlushedEnd(p))
	case !s.Queued && (unflushed || s.PendingCheckpoint != nil || s.PendingReclaim != nil):
		return errors.New("it is not scheduled for a flush")
	case !unflushed:
		return nil
	case s.MarkedIdle:
		return fmt.Errorf("it is marked as idle, but segment %d is not flushed", p.File)
	}
	flushed := p.First - 1
	if s.FlushedEnd(p) > p.Pos {
		flushed = s.Durable.Last
	}
	if s.Checkpoint.Index > flushed {
		return fmt.Errorf("the checkpoint at %d is stored, but only the entries up to %d are flushed", s.Checkpoint.Index, flushed)
	}
	return nil
}
