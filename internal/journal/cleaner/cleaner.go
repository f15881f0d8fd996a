package cleaner

import (
	"sync"

	"trine/internal/core"
	"trine/internal/journal/cleaner/collect"
	"trine/internal/journal/cleaner/compaction"
	"trine/internal/journal/cleaner/reclaim"
	"trine/internal/journal/cleaner/recycle"
	"trine/internal/journal/cleaner/retention"
	"trine/internal/journal/cleaner/rewrite"
	"trine/internal/journal/datadir"
	"trine/internal/journal/filecache"
	"trine/internal/journal/flusher"
	"trine/internal/journal/index"
	"trine/internal/journal/reader"
	"trine/internal/journal/wal"
)

const (
	defaultBudget = 8 << 20

	// Work arrives while Clean runs. These limits make it return nevertheless, so that the next call has the current time.
	extraSteps           = 4
	catchUpBytesMax      = 1 << 30
	readBytesPerUnit     = 16   // reading so many bytes counts as copying one
	collectOperationsMax = 8192 // tables and holes
	relocationsPerBudget = 64   // each takes three flushes, however small its span is
)

// Config has the settings for New.
type Config struct {
	LogBytes    int64        // size of a log file
	TakeWritten func() int64 // returns the bytes that were written since its last call
	Unclean     func() bool  // reports whether the cluster has yet to learn of an unclean shutdown
}

// Stages are the components whose work a cleaner schedules.
type Stages struct {
	Flusher   *flusher.Flusher
	Recycler  *recycle.Recycler
	Collector *collect.Collector
	Retention *retention.Enforcer
	Reclaimer *reclaim.Reclaimer
	Compactor *compaction.Compactor
	Rewriter  *rewrite.Rewriter // counts the work of Reclaimer and Compactor
	Reader    *reader.Reader    // has caches that expire
}

// Cleaner schedules the background work of a journal. Only one goroutine may use it at a time, and another may call
// EnforceOverdue.
type Cleaner struct {
	dir   *datadir.Dir
	logs  *wal.FileSet
	files *filecache.Cache
	index *index.Index
	cfg   Config

	Stages

	rewrites index.Queue     // may have segments to shrink or to compact
	round    []core.StreamID // that the current round has not visited yet
	roundAt  core.Stamp      // when that round began

	shared     sync.Mutex // held for each step of the stages that EnforceOverdue also runs; guards the following fields
	enforcedAt core.Stamp // when the last round of either goroutine began
	flushedAt  core.Stamp // the latest time at which either has looked for due flushes since Clean was called
}

// New returns a cleaner that runs the given stages.
func New(dir *datadir.Dir, logs *wal.FileSet, files *filecache.Cache, idx *index.Index,
	stages Stages, cfg Config) *Cleaner {
	return &Cleaner{dir: dir, logs: logs, files: files, index: idx, cfg: cfg,
		Stages: stages}
}

// Clean frees disk space until nothing is left to do, or until it has used its budget of copied bytes (0: 8 MiB). The
// budget grows with the bytes written since the last call, and deleting a file is not charged to it, so that the cleaner
// keeps up with the writers. now is the current time. Only one goroutine may call Clean at a time.
func (cl *Cleaner) Clean(now core.Stamp, budget int64) error {
	if err := cl.Flusher.CheckFiles(); err != nil {
		return err
	}
	cl.shared.Lock()
	cl.flushedAt = now
	cl.shared.Unlock()
	p := newPass(cl, now, budget)
	p.rewriteBytes += min(2*cl.cfg.TakeWritten(), catchUpBytesMax)
	return p.run(p.stages()...)
}

// Compact compacts a stream if that is due. In its pauses, it runs the stages that writers depend on.
func (cl *Cleaner) Compact(s *index.Stream, now core.Stamp) (bool, error) {
	return cl.Compactor.Compact(s, now, func() error {
		cl.shared.Lock()
		latest := max(now, cl.flushedAt)
		cl.shared.Unlock()
		p := newPass(cl, latest, 0)
		return p.run(p.flush, p.recycle, p.dropSegments, p.collect)
	})
}

// Step runs each stage once, and reports whether more work may follow.
func (cl *Cleaner) Step(now core.Stamp, budget int64) (bool, error) {
	p := newPass(cl, now, budget)
	return p.step(p.stages()...)
}

// CopiedBytes returns how many bytes all stages have copied. Any goroutine may call it.
func (cl *Cleaner) CopiedBytes() int64 { return cl.Recycler.CopiedBytes() + cl.Rewriter.CopiedBytes() }
