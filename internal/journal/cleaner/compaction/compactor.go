package compaction

import (
	"trine/internal/core"
	"trine/internal/journal/cleaner/rewrite"
	"trine/internal/journal/commit"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/reader"
)

// Config has the settings for New.
type Config struct {
	TableBytes int64                     // memory limit of the key table
	PauseBytes int64                     // bytes to read between two pauses
	Clock      func(core.Stamp) core.Now // converts the time of a pass to the time that determines the age of records

	// Undecodable, if not nil, is called when a batch that cannot be decoded suspends a stream's compaction.
	Undecodable func(id core.StreamID, at core.Offset, cause error)
}

// Compactor compacts one stream at a time. Only the cleaner's goroutine uses it.
type Compactor struct {
	index    *index.Index
	pipeline *commit.Pipeline
	reader   *reader.Reader
	rewriter *rewrite.Rewriter
	cfg      Config

	stable map[core.StreamID]stableOffset
	paused *index.Stream // see Paused
}

// New returns a compactor that replaces segments through rewriter.
func New(idx *index.Index, pipeline *commit.Pipeline, rd *reader.Reader, rewriter *rewrite.Rewriter,
	cfg Config) *Compactor {
	return &Compactor{index: idx, pipeline: pipeline, reader: rd, rewriter: rewriter, cfg: cfg,
		stable: map[core.StreamID]stableOffset{}}
}

// Compact compacts a stream if that is due, and reports whether it did any work. It calls yield regularly, without a lock.
func (comp *Compactor) Compact(s *index.Stream, now core.Stamp, yield func() error) (bool, error) {
	comp.index.Lock()
	if s.Retention == nil || !s.Retention.Compact || s.Unconfirmed || s.Problem() != "" {
		comp.index.Unlock()
		return false, nil
	}
	j := comp.newJob(s, now)
	for i := range s.Parts {
		p := s.Parts[i]
		young := j.rules.CompactLagMs > 0 && p.MaxTime > j.now.RetentionCutoff(j.rules.CompactLagMs)
		if !p.IsReplaceable() || p.Last > s.Checkpoint.Index || young {
			break
		}
		j.parts = append(j.parts, p)
	}
	cp, at := s.Checkpoint.Index, s.CheckpointAt
	comp.index.Unlock()
	if !j.due() {
		return false, nil
	}
	if err := j.loadTransactions(cp, at); err != nil || !j.due() {
		return false, err
	}
	defer j.coder.Close()
	j.yield = yield
	err := j.run()
	if err == rewrite.ErrUnreadable {
		return true, nil
	}
	return true, j.suspendIfUndecodable(err)
}

// AwaitsLocked reports whether the log and the packs hold records of the stream that would be compacted if they were in a closed
// segment: they are as many or as old as a segment may be, and a compaction is due. The caller holds the index lock.
func (comp *Compactor) AwaitsLocked(s *index.Stream, now core.Stamp) bool {
	if s.Retention == nil || !s.Retention.Compact || s.Unconfirmed || s.Problem() != "" {
		return false
	}
	n, shared, aged := 0, int64(0), false
	for age := comp.index.SegmentAgeLocked(s); n < len(s.Parts) && s.Parts[n].First <= s.Checkpoint.Index; n++ {
		if p := &s.Parts[n]; p.Kind == format.InLog || p.Kind == format.InPack {
			shared += p.Bytes()
			aged = aged || p.OlderThan(age, now)
		}
	}
	if !aged && shared < comp.index.SegmentBytesLocked(s) {
		return false
	}
	j := comp.newJob(s, now)
	j.parts = s.Parts[:n]
	return j.due()
}

// Paused returns the stream whose compaction is paused, or nil. Its segments must not grow, because the compaction
// replaces them as they were when it began.
func (comp *Compactor) Paused() *index.Stream { return comp.paused }

// newJob returns a compaction without parts. The caller holds the index lock.
func (comp *Compactor) newJob(s *index.Stream, now core.Stamp) job {
	return job{comp: comp, s: s, now: comp.cfg.Clock(now), rules: *s.Retention, maxLag: comp.index.RulesLocked(s.ID).MaxCompactionLagMs,
		compacted: s.Compacted, end: s.Checkpoint.Next, start: s.Start, resumed: s.Partial,
		keys: keyTable{limit: max(1, int(min(comp.cfg.TableBytes, KeysMax*BytesPerKey)/BytesPerKey))}}
}
