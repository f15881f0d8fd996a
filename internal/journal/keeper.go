package journal

import (
	"sort"

	"trine/internal/core"
	"trine/internal/core/record"
)

// keeper decides which entries and records of a stream are still wanted. It is a copy, for use without Journal.mu.
type keeper struct {
	above   core.Index
	start   core.Offset
	reclaim *core.Reclaim
}

func (s *stream) keeper() keeper { return keeper{s.cp.Index, s.start, s.reclaim} }

func (k *keeper) wants(h *Head) bool {
	if h.Index > k.above {
		return true
	}
	return h.Kind == uint8(core.EntryBatch) && h.Next() > k.start &&
		wanted(k.reclaim, h.Base, h.Next())
}

// wantsPart reports whether any entry of a part may be wanted.
func (k *keeper) wantsPart(p *part) bool {
	return p.last > k.above || p.next > max(k.start, p.base) && wanted(k.reclaim, p.base, p.next)
}

// wanted reports whether a reclaim leaves any of the offsets from to next-1.
func wanted(r *core.Reclaim, from, next core.Offset) bool {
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

// live counts the offsets from to next-1 that the reclaim leaves.
func (k *keeper) live(from, next core.Offset) core.Offset {
	if k.reclaim == nil {
		return next - from
	}
	n := max(0, next-max(from, k.reclaim.Below))
	next = min(next, k.reclaim.Below)
	for _, x := range keptFrom(k.reclaim, from) {
		if x.From >= next {
			break
		}
		n += max(0, min(x.To+1, next)-max(x.From, from))
	}
	return n
}

// mostlyDead reports whether the reclaim leaves less than half of the records in a part.
func (k *keeper) mostlyDead(p *part) bool {
	if k.reclaim == nil || p.next > k.reclaim.Below || p.next <= p.base {
		return false
	}
	held := p.held
	if held == 0 {
		held = p.next - p.base
	}
	return 2*k.live(p.base, p.next) < held
}

// shrink returns the data of a wanted entry without its reclaimed records. As after a compaction, the batch keeps its
// range of offsets.
func (k *keeper) shrink(h *Head, data []byte) []byte {
	if h.Index > k.above || k.live(h.Base, h.Next()) == core.Offset(h.Count) || !divisible(h, data) {
		return data
	}
	var coder record.Coder
	left, err := coder.Filter(data, len(data), func(o core.Offset, _ *core.Record) bool { return wanted(k.reclaim, o, o+1) })
	if err != nil {
		return data // the queue reports it when it delivers from this batch
	}
	return left
}

// divisible reports whether records may be removed from a queue's entry. A standby's queue takes each offset of a
// compressed batch for a message, and the first record of a named batch identifies its producer.
func divisible(h *Head, data []byte) bool {
	b, ok := compactable(h, data)
	return ok && b.Base == h.Base && b.Codec() == record.None && !b.Named() && !b.Control()
}
