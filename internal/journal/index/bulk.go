package index

import (
	"slices"

	"trine/internal/core"
	"trine/internal/journal/format"
)

// BulkState belongs to a stream on the synced path that has recently received much data. While Direct is set, the
// stream's writer appends its entries to a closed segment instead of the log (see package writer).
type BulkState struct {
	// The stream's writer uses these fields without the lock.
	Credit    int64      // grows with large calls, and shrinks with small ones
	Direct    bool       // entries bypass the log
	CheckedAt core.Index // the checkpoint at which the stream was last found to retain its data

	// The index lock guards these fields.
	Segment   uint64 // the segment that the writer has begun, or 0
	Sealed    bool   // the cleaner has taken that segment over
	Extending bool   // a running call is appending to that segment
}

// Seal prevents the stream's writer from extending a part. It reports false if the writer is doing so right now. The
// cleaner must call it, with the index lock held, before it removes, replaces or appends to a closed segment.
func (s *Stream) Seal(p *format.Part) bool {
	b := s.Bulk
	if b == nil || p.Kind != format.InSegment || p.File != b.Segment {
		return true
	}
	if b.Extending {
		return false
	}
	b.Sealed = true
	return true
}

// Retains reports whether about so many bytes of the newest records up to the checkpoint are live. Older live records do
// not count, because they say nothing about the records that arrive now. The caller holds the index lock.
func (s *Stream) Retains(bytes int64) bool {
	k, end := s.Liveness(), s.Checkpoint.Next
	for _, p := range slices.Backward(s.Parts) {
		if p.Base >= end || p.Next == p.Base {
			continue
		}
		if p.Next < end || end <= s.Start { // the records before end are gone
			return false
		}
		live := k.Live(max(p.Base, s.Start), end)
		bytes -= int64(float64(p.Bytes()) * float64(live) / float64(p.Next-p.Base))
		if bytes <= 0 {
			return true
		}
		if 2*live < end-p.Base {
			return false
		}
		end = p.Base
	}
	return false
}
