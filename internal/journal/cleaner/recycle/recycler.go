package recycle

import (
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/journal/cleaner/compaction"
	"trine/internal/journal/commit"
	"trine/internal/journal/datadir"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/pack"
	"trine/internal/journal/reader"
	"trine/internal/journal/wal"
)

// Config has the settings for New.
type Config struct {
	LogBytes   int64 // size of a full log file
	LogFiles   int   // full log files that are not recycled
	SmallBytes int64 // less data of a stream goes to a pack, and more to a segment
	LargeBytes int64 // size from which an entry is written in pieces
	PurgeMs    int64 // minimum time between two purges

	FlushesAtOnce int         // limit for parallel flushes
	MayKeep       func() bool // reports whether the format of the directory has kept files; nil means that it does not
}

// Recycler frees log files and packs. Only the cleaner's goroutine uses it.
type Recycler struct {
	dir       *datadir.Dir
	log       *wal.Log
	files     *filecache.Cache
	index     *index.Index
	pipeline  *commit.Pipeline
	reader    *reader.Reader
	compactor *compaction.Compactor
	cfg       Config

	store   *pack.Store
	packs   []*pack.Pack // oldest first
	covered uint64       // the last generation of the log that the packs cover
	dueGen  uint64       // log files up to this generation are recycled, however few there are
	earlyAt core.Stamp   // when a compaction last raised that generation
	now     core.Stamp   // see SetTime
	purge   purge
	copied  atomic.Int64

	overload   overload
	unsuitable uint64 // the generation of a log file that has turned out not to be worth keeping
}

// New returns a recycler without packs. Call Resume after recovery.
func New(dir *datadir.Dir, log *wal.Log, files *filecache.Cache, idx *index.Index,
	pipeline *commit.Pipeline, rd *reader.Reader, compactor *compaction.Compactor, cfg Config) *Recycler {
	return &Recycler{dir: dir, log: log, files: files, index: idx, pipeline: pipeline, reader: rd,
		compactor: compactor, cfg: cfg,
		store: pack.NewStore(dir, files)}
}

// Resume takes over the packs that recovery has found, and the last generation of the log that they cover.
func (rec *Recycler) Resume(packs []*pack.Pack, covered uint64) {
	rec.packs, rec.covered = packs, covered
}

// Recycle frees or keeps the oldest log files, and frees the oldest packs, if they are due, and reports whether it did any
// work.
func (rec *Recycler) Recycle() (did bool, err error) {
	defer rec.freeRetired()
	j := rec.plan()
	if j == nil {
		return false, nil
	}
	defer rec.files.Release(j.pins...)
	err = j.prepareLogs()
	if err == errNotKept {
		return true, nil
	}
	if err == nil {
		j.pack, err = rec.store.Create()
	}
	if err == nil {
		err = j.copyAll()
	}
	if err == nil {
		err = j.publish()
	}
	if err != nil {
		if j.pack != nil {
			j.pack.Abort()
		}
		for _, n := range j.created {
			rec.files.MarkObsolete(format.FileID{Kind: format.InSegment, Number: n})
		}
		if format.IsTransient(err) { // the files stay until they can be read, or the stream is repaired or deleted
			return false, nil
		}
		return true, err
	}
	return true, nil
}

// prepareLogs makes sure that the job's log files have tables if and only if they are kept.
func (j *job) prepareLogs() error {
	switch {
	case j.staying != nil:
		return j.writeTables()
	case len(j.logs) > 0 && j.rec.cfg.MayKeep != nil && j.rec.cfg.MayKeep():
		return j.removeTable(j.logs[0])
	}
	return nil
}

// freeRetired keeps recycled log files for reuse, unless they occupy the reserve. The copy of a file's entries may have
// taken most of the reserve, and a log that rejects writes would never reach its next file.
func (rec *Recycler) freeRetired() {
	rec.log.FreeRetired(rec.cfg.LogFiles, rec.purge.log)
	if rec.dir.FreeAfter(0) < rec.dir.Reserve {
		rec.removeSpares()
	}
}

func (rec *Recycler) removeSpares() {
	for _, name := range rec.log.TakeSpares() {
		rec.dir.Remove(name) // a file that stays is found by the next Open
	}
}

// CopiedBytes returns the size of the entries that were moved. Any goroutine may call it.
func (rec *Recycler) CopiedBytes() int64 { return rec.copied.Load() }

// Packs returns the packs, oldest first. The caller must not change them.
func (rec *Recycler) Packs() []*pack.Pack { return rec.packs }

// Covered returns the last generation of the log that the packs cover.
func (rec *Recycler) Covered() uint64 { return rec.covered }

// SetTime sets the time by which Recycle decides whether a stream is due for compaction, and whether an overload has
// ended.
func (rec *Recycler) SetTime(now core.Stamp) {
	rec.now = now
	rec.overload.beginPass(now, rec.log.Files.Current())
}
