package index

import (
	"sort"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/journal/format"
)

// Liveness decides which entries and records of a stream are still live. It is a copy, for use without the index lock.
type Liveness struct {
	Checkpoint core.Index
	start      core.Offset
	Reclaim    *core.Reclaim
}

// Liveness returns a snapshot of what the stream still needs.
func (s *Stream) Liveness() Liveness { return Liveness{s.Checkpoint.Index, s.Start, s.Reclaim} }

// Needs reports whether an entry is after the checkpoint, or has live records.
func (k *Liveness) Needs(h *format.Header) bool {
	if h.Index > k.Checkpoint {
		return true
	}
	return h.Kind == uint8(core.EntryBatch) && h.Next() > k.start &&
		AnyLive(k.Reclaim, h.Base, h.Next())
}

// NeedsPart reports whether any entry of a part may be live.
func (k *Liveness) NeedsPart(p *format.Part) bool {
	return p.Last > k.Checkpoint || p.Next > max(k.start, p.Base) && AnyLive(k.Reclaim, p.Base, p.Next)
}

// AnyLive reports whether a reclaim leaves any of the offsets from to next-1.
func AnyLive(r *core.Reclaim, from, next core.Offset) bool {
	if r == nil || next > r.Below {
		return true
	}
	kept := keptFrom(r, from)
	return len(kept) > 0 && kept[0].From < next
}

// keptFrom returns the ranges of a reclaim that end at an offset or later.
func keptFrom(r *core.Reclaim, from core.Offset) []core.OffsetRange {
	return r.Keep[sort.Search(len(r.Keep), func(i int) bool { return r.Keep[i].To >= from }):]
}

// Live counts the offsets from to next-1 that the reclaim leaves.
func (k *Liveness) Live(from, next core.Offset) core.Offset {
	if k.Reclaim == nil {
		return next - from
	}
	n := max(0, next-max(from, k.Reclaim.Below))
	next = min(next, k.Reclaim.Below)
	for _, x := range keptFrom(k.Reclaim, from) {
		if x.From >= next {
			break
		}
		n += max(0, min(x.To+1, next)-max(x.From, from))
	}
	return n
}

// MostlyDead reports whether the reclaim leaves less than half of the records in a part.
func (k *Liveness) MostlyDead(p *format.Part) bool {
	if k.Reclaim == nil || p.Next > k.Reclaim.Below || p.Next <= p.Base {
		return false
	}
	liveOffsets := p.LiveOffsets
	if liveOffsets == 0 {
		liveOffsets = p.Next - p.Base
	}
	return 2*k.Live(p.Base, p.Next) < liveOffsets
}

// Shrink returns the data of a live entry without its reclaimed records. As after a compaction, the batch keeps its range
// of offsets.
func (k *Liveness) Shrink(h *format.Header, data []byte) []byte {
	if h.Index > k.Checkpoint || k.Live(h.Base, h.Next()) == core.Offset(h.Count) || !Divisible(h, data) {
		return data
	}
	var coder record.Coder
	left, err := coder.Filter(data, len(data), func(o core.Offset, _ *core.Record) bool { return AnyLive(k.Reclaim, o, o+1) })
	if err != nil {
		return data // the queue reports it when it delivers from this batch
	}
	return left
}

// Divisible reports whether records may be removed from a queue's entry. A standby's queue takes each offset of a
// compressed batch for a message, and the first record of a named batch identifies its producer.
func Divisible(h *format.Header, data []byte) bool {
	b, ok := format.ParseBatch(h, data)
	return ok && b.Base == h.Base && b.Codec() == record.None && !b.Named() && !b.Control()
}

// RetentionStart returns where the stream should start by all its rules, and by its size limit alone. The
// caller holds the index lock.
func (s *Stream) RetentionStart(now core.Now) (start, bySize core.Offset) {
	k := s.Retention
	if k == nil || k.MsMax <= 0 && k.BytesMax <= 0 {
		return s.Start, s.Start
	}
	total := int64(0)
	for i := range s.Parts {
		total += s.Parts[i].Bytes()
	}
	start, bySize = s.Start, s.Start
	cutoff := k.Cutoff(now)
	for i := range s.Parts {
		p := &s.Parts[i]
		if p.Last > s.Checkpoint.Index || p.Flags&format.PartOpen != 0 {
			break
		}
		old := k.MsMax > 0 && p.MaxTime >= 0 && p.MaxTime < cutoff
		large := k.BytesMax > 0 && total-p.Bytes() >= k.BytesMax
		total -= p.Bytes()
		if large {
			bySize = max(bySize, p.Next)
		}
		if old || large {
			start = max(start, p.Next)
		} else if p.Next > start && p.HasUsableTime(now) {
			break // a part without usable timestamps is deleted with the next one that expires
		}
	}
	return start, bySize
}
