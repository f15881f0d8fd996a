package journal

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
)

const (
	dropsPerNote = 1024 // segments; applying a note compares each with all parts of the stream

	// An open segment with reclaimed records is closed early if it has reclaimRollFactor times Options.SmallBytes. That
	// delays the writer, so a busy one stays open for reclaimRollMs, unless such segments could use up
	// 1/openSegmentsShare of the free space.
	reclaimRollFactor = 4
	reclaimRollMs     = 60_000
	openSegmentsShare = 8
)

// reclaimer frees the space of the messages that have left queues.
type reclaimer struct{ j *Journal }

func (p *part) closedSegment() bool { return p.kind == inSegment && p.flags&partOpen == 0 }

// dropSegments deletes the segments without wanted records. It reads none of them, and needs one flush for many streams.
// The reclaim alone must not delete them, because earlier releases would miss the files after replaying it.
func (r reclaimer) dropSegments() error {
	j := r.j
	j.mu.Lock()
	streams := j.cleaner.reclaimed.order
	j.cleaner.reclaimed = streamQueue{} // after an error, the next round finds them again
	j.mu.Unlock()
	for some := range slices.Chunk(streams, streamsAStep) {
		var lw logWrite
		lw.Reset()
		for _, s := range some {
			for dead := range slices.Chunk(r.deadSegments(s), dropsPerNote) {
				lw.Add(Head{Stream: s.id, Kind: NoteParts}, partsNote(dead, part{}))
			}
		}
		if lw.Empty() {
			continue
		}
		if err := j.commit(&lw); err != nil {
			return err
		}
	}
	return nil
}

func (r reclaimer) deadSegments(s *stream) (dead []part) {
	r.j.mu.Lock()
	defer r.j.mu.Unlock()
	k := s.keeper()
	for i := range s.parts {
		if p := &s.parts[i]; p.closedSegment() && !k.wantsPart(p) {
			dead = append(dead, *p)
		}
	}
	return dead
}

// roll closes an open segment that has reclaimed records, because only closed segments are deleted or thinned.
func (r reclaimer) roll(s *stream, now core.Stamp) (bool, error) {
	j := r.j
	worthwhile := func() bool {
		k, p := s.keeper(), s.open(false)
		return p != nil && k.reclaim != nil && s.damage == "" && p.bytes() >= reclaimRollFactor*j.opt.SmallBytes &&
			k.live(p.base, p.next) < max(1, p.next-p.base)
	}
	j.mu.Lock()
	candidate := worthwhile()
	j.mu.Unlock()
	if !candidate {
		return false, nil
	}
	room := j.room(j.lowSpace())
	return j.rollIf(s, func() bool {
		p := s.open(false)
		return worthwhile() && (p.last <= s.cp.Index || s.seenFile == p.file && now-s.seenAt >= reclaimRollMs ||
			p.bytes()*int64(len(j.waiting)+1) > room/openSegmentsShare)
	})
}

// thin rewrites the segments in which less than half of the records, or of the bytes, are wanted. It stops after the
// segment that exceeds budget, and reports whether it has read any.
func (r reclaimer) thin(s *stream, now core.Stamp, budget int64) (bool, error) {
	k, candidates := r.candidates(s, now, budget)
	for i := range candidates {
		p := &candidates[i]
		sparse, err := k.mostlyDead(p), error(nil)
		if !sparse {
			sparse, err = r.measure(s, &k, p)
		}
		if sparse && err == nil {
			err = r.j.rewrite(s, candidates[i:i+1], k.live(p.base, p.next), func(h *Head, data []byte) ([]byte, error) {
				if !k.wants(h) {
					return nil, nil
				}
				return k.shrink(h, data), nil
			})
		}
		if err != nil && err != errUnreadable {
			return true, err
		}
	}
	return len(candidates) > 0, nil
}

// segmentUse decides when to measure a segment in which most records are wanted. Those may be the small ones.
type segmentUse struct {
	live         core.Offset // wanted records
	since        core.Stamp  // when that number last changed; a segment that is being consumed is not measured
	measureBelow core.Offset
}

// candidates returns the segments that should be rewritten or measured.
func (r reclaimer) candidates(s *stream, now core.Stamp, budget int64) (k keeper, found []part) {
	r.j.mu.Lock()
	defer r.j.mu.Unlock()
	k, previous := s.keeper(), s.uses
	s.uses = nil
	for i := 0; i < len(s.parts) && k.reclaim != nil; i++ {
		p := &s.parts[i]
		if !p.closedSegment() || p.last > k.above {
			continue
		}
		due, live := k.mostlyDead(p), k.live(p.base, p.next)
		if !due && live < p.next-p.base && p.bytes() >= r.j.opt.SmallBytes {
			use := previous[p.file]
			if use == nil {
				use = &segmentUse{measureBelow: live + 1}
			}
			if use.live != live || now < use.since {
				use.live, use.since = live, now
			}
			if s.uses == nil {
				s.uses = map[uint64]*segmentUse{}
			}
			s.uses[p.file] = use
			due = live < use.measureBelow && now-use.since >= roundMs
		}
		if due && budget >= 0 {
			found, budget = append(found, *p), budget-p.bytes()
		}
	}
	return k, found
}

// measure reads a segment, and reports whether a rewrite would halve it. If not, the next measurement is due when so many
// records have left that only a quarter of the bytes may be wanted.
func (r reclaimer) measure(s *stream, k *keeper, p *part) (sparse bool, err error) {
	kept, largest := int64(0), 0
	err = r.j.scan(s, p, func(h *Head, data []byte) (bool, error) {
		if !k.wants(h) {
			return true, nil
		}
		data = k.shrink(h, data)
		kept += HeadBytes + int64(len(data))
		if divisible(h, data) {
			record.Locate(data, func(_ core.Offset, _ *core.Record, start, end int) { largest = max(largest, end-start) })
		} else {
			largest = max(largest, len(data))
		}
		return true, nil
	})
	if err != nil || 2*kept < p.bytes() {
		return err == nil, err
	}
	r.j.mu.Lock()
	defer r.j.mu.Unlock()
	if use := s.uses[p.file]; use != nil {
		use.measureBelow = use.live - core.Offset((kept-p.bytes()/4)/int64(HeadBytes+BatchHeader+largest))
	}
	return false, nil
}
