package reclaim

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/journal/cleaner/rewrite"
	"trine/internal/journal/commit"
	"trine/internal/journal/datadir"
	"trine/internal/journal/flusher"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/wal"
)

const (
	dropsPerNote = 1024 // segments; applying a note compares each with all parts of the stream

	// An open segment with reclaimed records is closed early if it has reclaimRollFactor times Config.SmallBytes. That delays
	// the writer, so a busy one stays open for ReclaimRollMs, unless such segments could use up 1/openSegmentsShare of the
	// free space.
	reclaimRollFactor = 4
	ReclaimRollMs     = 60_000
	openSegmentsShare = 8
)

// Config has the settings for New.
type Config struct {
	SmallBytes int64      // smaller segments are not measured
	StableMs   core.Stamp // how long the live records of a segment must be unchanged before it is measured
}

// Reclaimer frees the space of messages that have left queues. Only the cleaner's goroutine uses it.
type Reclaimer struct {
	dir      *datadir.Dir
	index    *index.Index
	pipeline *commit.Pipeline
	flusher  *flusher.Flusher
	rewriter *rewrite.Rewriter
	cfg      Config
}

// New returns a reclaimer that replaces segments through rewriter.
func New(dir *datadir.Dir, idx *index.Index, pipeline *commit.Pipeline, fl *flusher.Flusher,
	rewriter *rewrite.Rewriter, cfg Config) *Reclaimer {
	return &Reclaimer{dir: dir, index: idx, pipeline: pipeline, flusher: fl, rewriter: rewriter, cfg: cfg}
}

// DropSegments deletes the segments without live records. It reads none of them, and needs one flush for many streams. The
// reclaim alone must not delete them, because earlier releases would miss the files after replaying it.
func (r *Reclaimer) DropSegments() error {
	const streamsPerWrite = 256
	streams := r.index.TakeReclaimed() // after an error, the next round finds them again
	for some := range slices.Chunk(streams, streamsPerWrite) {
		var batch wal.Batch
		batch.Reset()
		for _, s := range some {
			for dead := range slices.Chunk(r.deadSegments(s), dropsPerNote) {
				batch.Add(format.Header{Stream: s.ID, Kind: format.NoteParts}, format.PartsNote(dead, format.Part{}))
			}
		}
		if batch.Empty() {
			continue
		}
		if err := r.pipeline.Commit(&batch); err != nil {
			return err
		}
	}
	return nil
}

func (r *Reclaimer) deadSegments(s *index.Stream) (dead []format.Part) {
	r.index.Lock()
	defer r.index.Unlock()
	k := s.Liveness()
	for i := range s.Parts {
		if p := &s.Parts[i]; p.IsReplaceable() && !k.NeedsPart(p) {
			dead = append(dead, *p)
		}
	}
	return dead
}

// Roll closes an open segment that has reclaimed records, because only closed segments are deleted or shrunk.
func (r *Reclaimer) Roll(s *index.Stream, now core.Stamp) (bool, error) {
	worthwhile := func() bool {
		k, p := s.Liveness(), s.OpenSegment(false)
		return p != nil && k.Reclaim != nil && s.Corruption == "" && p.Bytes() >= reclaimRollFactor*r.cfg.SmallBytes &&
			k.Live(p.Base, p.Next) < max(1, p.Next-p.Base)
	}
	r.index.Lock()
	candidate := worthwhile()
	r.index.Unlock()
	if !candidate {
		return false, nil
	}
	room := r.dir.FreeAfter(r.dir.LowSpaceBytes())
	return r.flusher.RollIf(s, func() bool {
		p := s.OpenSegment(false)
		return worthwhile() && (p.Last <= s.Checkpoint.Index || s.SeenFile == p.File && now-s.SeenAt >= ReclaimRollMs ||
			p.Bytes()*int64(len(r.flusher.QueuedLocked())+1) > room/openSegmentsShare)
	})
}

// Shrink rewrites the segments in which less than half of the records, or of the bytes, are live. It stops after the
// segment that exceeds budget, and reports whether it has read any.
func (r *Reclaimer) Shrink(s *index.Stream, now core.Stamp, budget int64) (bool, error) {
	k, candidates := r.candidates(s, now, budget)
	for i := range candidates {
		p := &candidates[i]
		sparse, err := k.MostlyDead(p), error(nil)
		if !sparse {
			sparse, err = r.measure(s, &k, p)
		}
		if sparse && err == nil {
			err = r.rewriter.Rewrite(s, candidates[i:i+1], k.Live(p.Base, p.Next), func(h *format.Header, data []byte) ([]byte, error) {
				if !k.Needs(h) {
					return nil, nil
				}
				return k.Shrink(h, data), nil
			})
		}
		if err != nil && err != rewrite.ErrUnreadable {
			return true, err
		}
	}
	return len(candidates) > 0, nil
}

// candidates returns the segments that should be rewritten or measured.
func (r *Reclaimer) candidates(s *index.Stream, now core.Stamp, budget int64) (k index.Liveness, found []format.Part) {
	r.index.Lock()
	defer r.index.Unlock()
	k, previous := s.Liveness(), s.Uses
	s.Uses = nil
	for i := 0; i < len(s.Parts) && k.Reclaim != nil; i++ {
		p := &s.Parts[i]
		if !p.IsReplaceable() || p.Last > k.Checkpoint {
			continue
		}
		due, live := k.MostlyDead(p), k.Live(p.Base, p.Next)
		if !due && live < p.Next-p.Base && p.Bytes() >= r.cfg.SmallBytes {
			use := previous[p.Key()]
			if use == nil {
				use = &index.SegmentUse{MeasureBelow: live + 1}
			}
			if use.Live != live || now < use.Since {
				use.Live, use.Since = live, now
			}
			if s.Uses == nil {
				s.Uses = map[uint64]*index.SegmentUse{}
			}
			s.Uses[p.Key()] = use
			due = live < use.MeasureBelow && now-use.Since >= r.cfg.StableMs
		}
		if due && budget >= 0 {
			found, budget = append(found, *p), budget-p.Bytes()
		}
	}
	return k, found
}

// measure reads a segment, and reports whether a rewrite would halve it. If not, the next measurement is due when so many
// records have left that only a quarter of the bytes may be live.
func (r *Reclaimer) measure(s *index.Stream, k *index.Liveness, p *format.Part) (sparse bool, err error) {
	kept, largest := int64(0), 0
	err = r.rewriter.Scan(s, p, func(h *format.Header, data []byte) (bool, error) {
		if !k.Needs(h) {
			return true, nil
		}
		data = k.Shrink(h, data)
		kept += format.HeaderBytes + int64(len(data))
		if index.Divisible(h, data) {
			record.Locate(data, func(_ core.Offset, _ *core.Record, start, end int) { largest = max(largest, end-start) })
		} else {
			largest = max(largest, len(data))
		}
		return true, nil
	})
	if err != nil || 2*kept < p.Bytes() {
		return err == nil, err
	}
	r.index.Lock()
	defer r.index.Unlock()
	if use := s.Uses[p.Key()]; use != nil {
		use.MeasureBelow = use.Live - core.Offset((kept-p.Bytes()/4)/int64(format.HeaderBytes+format.BatchHeaderBytes+largest))
	}
	return false, nil
}
