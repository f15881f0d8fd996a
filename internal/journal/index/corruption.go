package index

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/journal/format"
)

// MarkCorrupt records the first corruption that a read finds in a stream.
func (idx *Index) MarkCorrupt(id core.StreamID, d *format.CorruptionError) {
	idx.markCorrupt(id, d, false)
}

// MarkDropped is like MarkCorrupt, for a caller that is about to drop the corrupt entries from the stream.
func (idx *Index) MarkDropped(id core.StreamID, d *format.CorruptionError) {
	idx.markCorrupt(id, d, true)
}

func (idx *Index) markCorrupt(id core.StreamID, d *format.CorruptionError, dropped bool) {
	idx.Lock()
	s := idx.streams[id]
	first := s != nil && s.Corruption == ""
	if first {
		s.Corruption, s.CorruptInPlace = d.Error(), true
	}
	if s != nil && dropped {
		s.CorruptInPlace = false
	}
	idx.Unlock()
	if first && idx.cfg.OnCorruption != nil {
		idx.cfg.OnCorruption(id, d)
	}
}

// Corruption returns the result of Stream.Problem, or "" for an unknown stream.
func (idx *Index) Corruption(id core.StreamID) string {
	idx.Lock()
	defer idx.Unlock()
	if s := idx.streams[id]; s != nil {
		return s.Problem()
	}
	return ""
}

// CorruptStreams returns the streams for which Corruption returns a text, in ascending order.
func (idx *Index) CorruptStreams() (ids []core.StreamID) {
	idx.Scan(func(s *Stream) {
		if s.Problem() != "" {
			ids = append(ids, s.ID)
		}
	})
	slices.Sort(ids)
	return ids
}

// UndecodableBatch is a batch whose checksum is right, but whose records a reader could not decode. Every replica has the
// same bytes, so unlike corruption it is not repaired. It is kept in memory only: the next reader finds it again.
type UndecodableBatch struct {
	offset core.Offset
	Text   string // empty if there is no such batch
}

// MarkUndecodable counts a stream as corrupt until the batch at an offset is deleted. It reports whether that batch was
// marked before.
func (idx *Index) MarkUndecodable(id core.StreamID, at core.Offset, cause error) (known bool) {
	idx.Lock()
	defer idx.Unlock()
	s := idx.streams[id]
	if s == nil {
		return false
	}
	if u := s.Undecodable; u.Text != "" && at <= u.offset { // the last one is deleted last
		return at == u.offset
	}
	s.Undecodable = UndecodableBatch{at, fmt.Sprintf("the record batch at offset %d cannot be decoded: %v", at, cause)}
	return false
}

// Problem describes what readers cannot get from a stream, or returns "".
func (s *Stream) Problem() string {
	if s.Corruption == "" && s.Undecodable.offset >= s.Start {
		return s.Undecodable.Text
	}
	return s.Corruption
}

// HasFullHistory reports whether every entry up to the checkpoint is there.
func (s *Stream) HasFullHistory() bool {
	next := core.Index(1)
	for i := range s.Parts {
		p := &s.Parts[i]
		if p.First != next || p.Flags&format.PartGaps != 0 {
			break
		}
		next = p.Last + 1
		if next > s.Checkpoint.Index {
			return true
		}
	}
	return false
}

// DropAfterCorruption removes the entries after the recovered tail, and adds their range to the description of the
// corruption.
func (s *Stream) DropAfterCorruption(r *core.Recovered) {
	n := len(s.Parts)
	if n == 0 || s.Parts[n-1].Last <= s.Last {
		return
	}
	next, end := core.Offset(0), s.Parts[n-1]
	if r.Checkpoint != nil {
		next = r.Checkpoint.Next
	}
	if k := len(r.Tail); k > 0 {
		next = r.Tail[k-1].Next()
	}
	s.Parts, _ = format.TruncateParts(s.Parts, s.Last+1)
	n = len(s.Parts)
	if n > 0 {
		s.Parts[n-1].Next = min(s.Parts[n-1].Next, next)
	}
	s.Corruption += fmt.Sprintf("; entries %d to %d are lost", s.Last+1, end.Last)
	if end.Next > next {
		s.Corruption += fmt.Sprintf(" (offsets %d to %d)", next, end.Next-1)
	}
}

// Splice inserts a salvaged part, which replaces other parts with the same entries.
func (s *Stream) Splice(p format.Part) {
	before, _ := format.TruncateParts(slices.Clone(s.Parts), p.First)
	after := slices.DeleteFunc(s.Parts, func(o format.Part) bool { return o.First <= p.Last })
	s.Parts = append(append(before, p), after...)
	s.Last = max(s.Last, p.Last)
}
