package index

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/varint"
	"trine/internal/journal/format"
)

// ApplyNote applies a note, and passes the parts that it removes to discard.
func (s *Stream) ApplyNote(h *format.Header, data []byte, at format.Location, discard func([]format.Part)) error {
	switch h.Kind {
	case format.NoteRemove:
		discard(s.Parts)
		discard(s.CatchUp)
		*s = Stream{ID: s.ID, Stored: true, Removed: true, Version: s.Version + 1,
			FileRefs: s.FileRefs, FlushState: FlushState{Queued: s.Queued}}
	case format.NoteInstall, format.NoteInstallAbove:
		return s.install(h, data, at, discard)
	case format.NoteTruncate:
		s.truncate(h.Index, h.Base, discard)
	case format.NoteState:
		d := varint.Decode(data)
		s.State = core.HardState{Epoch: h.Epoch, Commit: core.Index(h.Base),
			Vote: core.DiskID(d.Uint())}
		return d.End()
	case format.NoteCheckpoint:
		c, err := varint.DecodeCheckpoint(data)
		if err != nil {
			return err
		}
		if s.HasCheckpoint && c.Index < s.Checkpoint.Index {
			break // it waited for a flush, and a later one was stored through the synced path
		}
		s.setCheckpoint(c, at)
		s.Trim(discard)
	case format.NoteTrim:
		s.Start = max(s.Start, h.Base)
		s.Trim(discard)
	case format.NoteReclaim:
		d := varint.Decode(data)
		if r := d.Reclaim(); s.Reclaim == nil || r.Below >= s.Reclaim.Below {
			s.Reclaim = r
			s.dropReclaimed()
		}
		return d.End()
	case format.NoteRetention:
		d := varint.Decode(data)
		k := d.Keep()
		s.Retention, s.Unconfirmed = &k, false
		return d.End()
	case format.NoteWritePath:
		s.SetStoredPath(uint64(h.Count))
	case format.NoteSegment, format.NoteFlushed, format.NoteParts:
		return s.applySegmentNote(h, data, discard)
	case format.NoteCompacted:
		s.Compacted = max(s.Compacted, h.Index)
	case format.NoteDropCatchUp:
		discard(s.CatchUp)
		s.CatchUp = nil
	case format.NoteCorruption:
		s.Corruption = string(data)
	default:
		return fmt.Errorf("unknown control frame type %d", h.Kind)
	}
	return nil
}

func (s *Stream) setCheckpoint(c *core.Checkpoint, at format.Location) {
	s.Checkpoint, s.CheckpointAt, s.HasCheckpoint = CheckpointInfo{c.Index, c.Epoch, c.Next, c.Start, c.Gen}, at, true
	s.Start = max(s.Start, c.Start)
	s.Last = max(s.Last, c.Index)
}

// Trim removes the leading closed parts that are below both the checkpoint and the start offset.
func (s *Stream) Trim(discard func([]format.Part)) {
	n := 0
	for n < len(s.Parts) {
		p := &s.Parts[n]
		if p.Last > s.Checkpoint.Index || p.Next > s.Start || p.Flags&format.PartOpen != 0 {
			break
		}
		n++
	}
	if n > 0 {
		discard(slices.Clone(s.Parts[:n]))
		s.Parts = slices.Delete(s.Parts, 0, n)
		s.Version++
	}
}

// dropReclaimed forgets the parts in the log and in packs that have no live records, so that a queue's memory depends only on its
// backlog.
func (s *Stream) dropReclaimed() {
	if s.Publishing != nil { // replaying the note would not drop the segments and spans that the descriptor has in their place
		return
	}
	k, left := s.Liveness(), []format.Part(nil)
	for _, p := range s.Parts {
		if p.Kind == format.InSegment || p.IsSpan() || k.NeedsPart(&p) {
			left = append(left, p)
		}
	}
	s.Parts, s.Version = left, s.Version+1
}

// install replaces the stream's state with a checkpoint. The vote, the retention settings, the catch-up entries and the
// entries up to the note's index remain.
func (s *Stream) install(h *format.Header, data []byte, at format.Location, discard func([]format.Part)) error {
	c, err := varint.DecodeCheckpoint(data)
	if err != nil {
		return err
	}
	if h.Index > 0 {
		s.truncate(h.Index+1, h.Base, discard)
	} else {
		discard(s.Parts)
		s.Parts, s.Publishing = nil, nil
	}
	filled, above := format.TruncateParts(s.CatchUp, c.Index+1)
	discard(above)
	if n := len(filled); n > 0 {
		filled[n-1].Flags &^= format.PartOpen
		format.LimitTruncatedPart(s.Parts, filled[0].Base)
	}
	s.Parts = append(s.Parts, filled...)
	s.CatchUp, s.Reclaim, s.NeedsTruncate = nil, nil, false
	if h.Index == 0 {
		s.Corruption = ""
	}
	s.Version++
	s.PendingCheckpoint, s.PendingReclaim, s.Durable, s.Compacted = nil, nil, nil, min(s.Compacted, h.Index)
	s.Start, s.Last = c.Start, c.Index
	s.setCheckpoint(c, at)
	return nil
}

func (s *Stream) truncate(from core.Index, base core.Offset, discard func([]format.Part)) {
	var g []format.Part
	s.Parts, g = format.TruncateParts(s.Parts, from)
	s.Durable, s.NeedsTruncate = nil, false
	if p := s.Publishing; p != nil && (p.CutAt == 0 || from < p.CutAt) {
		p.CutAt, p.CutBase = from, base
	}
	s.Version++
	if n := len(s.Parts); n > 0 && base >= 0 {
		s.Parts[n-1].Next = min(s.Parts[n-1].Next, base)
	}
	s.Last, s.Compacted = min(s.Last, from-1), min(s.Compacted, from-1)
	discard(g)
}

// applySegmentNote applies a note that begins, flushes or replaces segments.
func (s *Stream) applySegmentNote(h *format.Header, data []byte, discard func([]format.Part)) error {
	d := varint.Decode(data)
	switch h.Kind {
	case format.NoteSegment:
		p := format.Part{Kind: format.InSegment, Flags: format.PartOpen, File: d.Uint(), Pos: format.FileHeaderBytes,
			End: format.FileHeaderBytes, First: core.Index(d.Int()), Base: core.Offset(d.Int()),
			MaxTime: -1, FirstTime: -1}
		p.Last, p.Next = p.First-1, p.Base
		ps := &s.Parts
		if d.Bool() {
			p.Flags |= format.PartGaps | format.PartCatchUp
			ps = &s.CatchUp
			if n := len(*ps); n > 0 && (*ps)[n-1].Last >= p.First {
				var g []format.Part
				*ps, g = format.TruncateParts(*ps, p.First)
				discard(g)
			}
		}
		if n := len(*ps); n > 0 {
			(*ps)[n-1].Flags &^= format.PartOpen
		}
		format.LimitTruncatedPart(*ps, p.Base)
		*ps = append(*ps, p)
	case format.NoteFlushed:
		p := format.DecodePart(d)
		ps := s.Parts
		catchUp := d.Bool()
		if catchUp {
			ps = s.CatchUp
		} else if p.Flags&format.PartOpen != 0 {
			s.Durable = &p
		} else {
			s.Durable = nil
		}
		if s.Corruption != "" && !catchUp && p.Flags == 0 && p.First == s.Last+1 && !s.RefersTo(p.Kind, p.File) {
			s.Parts, s.Last = append(s.Parts, p), p.Last // the note that began the segment is lost
			break
		}
		for i := len(ps) - 1; i >= 0; i-- { // it is usually the last of many
			if q := &ps[i]; q.Kind == format.InSegment && q.File == p.File && q.End <= p.End {
				if !catchUp && p.Last > q.Last { // entries of the synced path, or a replay
					s.Last = max(s.Last, p.Last)
				}
				*q = p
				break
			}
		}
	case format.NoteParts:
		n := d.Count(1)
		old := make([]uint64, 0, n)
		for i := 0; i < n && !d.Failed(); i++ {
			old = append(old, d.Uint())
		}
		ps := format.DecodeParts(d)
		if d.End() == nil {
			discard(s.replaceSegments(old, ps))
		}
	}
	return d.End()
}

// replaceSegments replaces the segments and spans that have the given keys with ps,
// and returns the parts that are no longer needed.
func (s *Stream) replaceSegments(old []uint64, ps []format.Part) (removed []format.Part) {
	s.Version++
	if s.Durable != nil && slices.Contains(old, s.Durable.File) {
		s.Durable = nil
	}
	at := -1
	left := s.Parts[:0]
	for i := range s.Parts {
		p := s.Parts[i]
		if slices.Contains(old, p.Key()) {
			if at < 0 {
				at = len(left)
			}
			removed = append(removed, p)
			continue
		}
		left = append(left, p)
	}
	s.Parts = left
	if at < 0 { // they were already removed
		return append(removed, ps...)
	}
	var cut []format.Part
	end := removed[len(removed)-1]
	if end.Flags&format.PartTruncated != 0 || end.Key() != old[len(old)-1] { // by an install during the rewrite
		ps, cut = format.TruncateParts(ps, end.Last+1)
		format.LimitTruncatedPart(ps, end.Next)
	}
	s.Parts = slices.Insert(left, at, ps...)
	return append(removed, cut...)
}
