package retention

import (
	"trine/internal/core"
	"trine/internal/journal/commit"
	"trine/internal/journal/datadir"
	"trine/internal/journal/index"
)

// Config has the settings for New.
type Config struct {
	Clock    func(core.Stamp) core.Now        // converts the time of a pass to the time that determines the age of records
	OnTrim   func(core.StreamID, core.Offset) // if not nil, receives the new start of a trimmed stream
	OnExpiry func(core.StreamID, core.Offset) // if not nil, replaces trimming by age unless the disk is nearly full
}

// Enforcer applies retention limits. Only one goroutine may use it at a time.
type Enforcer struct {
	dir      *datadir.Dir
	index    *index.Index
	pipeline *commit.Pipeline
	cfg      Config
}

// New returns an enforcer that records trims through pipeline.
func New(dir *datadir.Dir, idx *index.Index, pipeline *commit.Pipeline, cfg Config) *Enforcer {
	return &Enforcer{dir: dir, index: idx, pipeline: pipeline, cfg: cfg}
}

// Enforce trims a stream to its limits of age and size, and reports whether it did any work.
func (e *Enforcer) Enforce(s *index.Stream, now core.Stamp) (bool, error) {
	clock := e.cfg.Clock(now)
	e.index.Lock()
	start, bySize := s.RetentionStart(clock)
	current, unconfirmed := s.Start, s.Unconfirmed
	e.index.Unlock()
	if start <= current || unconfirmed && !e.dir.NearlyFull() { // Without space the node could never rejoin.
		return false, nil
	}
	if start > bySize && e.cfg.OnExpiry != nil && !e.dir.NearlyFull() {
		e.cfg.OnExpiry(s.ID, start)
		start = bySize
	}
	if start == current {
		return false, nil
	}
	if err := e.pipeline.Trim(s.ID, start); err != nil {
		return true, err
	}
	if e.cfg.OnTrim != nil {
		e.cfg.OnTrim(s.ID, start)
	}
	return true, nil
}
