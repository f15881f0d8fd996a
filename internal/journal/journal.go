package journal

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"path"

	"trine/internal/core"
	"trine/internal/journal/cleaner"
	"trine/internal/journal/cleaner/collect"
	"trine/internal/journal/cleaner/compaction"
	"trine/internal/journal/cleaner/reclaim"
	"trine/internal/journal/cleaner/recycle"
	"trine/internal/journal/cleaner/retention"
	"trine/internal/journal/cleaner/rewrite"
	"trine/internal/journal/commit"
	"trine/internal/journal/datadir"
	"trine/internal/journal/filecache"
	"trine/internal/journal/flusher"
	"trine/internal/journal/identity"
	"trine/internal/journal/index"
	"trine/internal/journal/reader"
	"trine/internal/journal/recovery"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
	"trine/internal/journal/writer"
)

// Journal stores the streams of one data directory. WriteEach, WriteLazy, WriteFill, Clean and each additional writer
// have one caller at a time. They may run concurrently, but no two may write to the same stream at a time. The other
// methods, except Close, may be called from any goroutine.
type Journal struct {
	lock io.Closer // of the directory

	dir      *datadir.Dir
	identity *identity.Store
	log      *wal.Log
	files    *filecache.Cache
	index    *index.Index
	pipeline *commit.Pipeline
	flusher  *flusher.Flusher
	reader   *reader.Reader
	writers  *writer.Set
	cleaner  *cleaner.Cleaner

	synced   *writer.Synced   // for WriteEach
	unsynced *writer.Unsynced // for WriteLazy
	catchUp  *writer.Unsynced // for WriteFill
}

// Open locks and recovers a data directory, and reports its contents. An empty directory gets a new identity. Open fails
// if the directory is in use, has an unsupported format version, or has lost its identity.
func Open(fs vfs.FS, dir string, opt Options) (*Journal, *core.DiskReport, error) {
	opt.setDefaults()
	j := &Journal{dir: datadir.New(fs, dir, opt.ReserveBytes, opt.Failed)}
	if opt.Writeback {
		j.dir.Schedule(opt.memoryShare(backlogShare, backlogBytesMax))
	}
	var err error
	j.lock, err = j.dir.Acquire()
	if err != nil {
		return nil, nil, fmt.Errorf("open journal %q: %w", dir, err)
	}
	j.identity, err = identity.Open(j.dir, identity.Config{NewDiskID: opt.NewDiskID, NewRunID: opt.DrawRun})
	if err != nil {
		j.lock.Close()
		return nil, nil, err
	}
	j.connect(&opt)
	report, err := j.recover(&opt)
	if err != nil {
		j.closeFiles()
		j.lock.Close()
		return nil, nil, err
	}
	return j, report, nil
}

// connect creates the components, each after those that it uses.
func (j *Journal) connect(opt *Options) {
	j.log = wal.New(j.dir, path.Join(j.dir.Path, vfs.LogDir), j.dir.ID, opt.LogBytes, opt.LogGrowBytes)
	j.files = filecache.New(j.dir, &j.log.Files, filecache.Config{FilesMax: opt.FilesMax, FlushesAtOnce: opt.FlushesAtOnce})
	j.index = index.New(j.files, index.Config{SegmentBytes: opt.SegmentBytes, Warn: j.dir.Warn, OnCorruption: opt.Damaged})
	j.pipeline = commit.New(j.dir, j.log, j.files, j.index)
	j.flusher = flusher.New(j.dir, j.files, j.index, j.pipeline)
	j.reader = reader.New(j.dir, j.files, j.index)
	j.writers = writer.NewSet(j.dir, j.files, j.index, j.pipeline, j.flusher,
		writer.Config{LargeBytes: opt.LargeBytes, BaseOffset: j.reader.BaseOffset})
	j.synced, j.unsynced, j.catchUp = j.writers.NewSynced(), j.writers.NewUnsynced(), j.writers.NewUnsynced()
	j.cleaner = j.newCleaner(opt)
}

func (j *Journal) newCleaner(opt *Options) *cleaner.Cleaner {
	s := cleaner.Stages{Flusher: j.flusher, Reader: j.reader}
	s.Rewriter = rewrite.New(j.dir, j.files, j.index, j.pipeline, j.reader,
		rewrite.Config{LargeBytes: opt.LargeBytes, CountMemory: opt.CountMemory})
	s.Compactor = compaction.New(j.index, j.pipeline, j.reader, s.Rewriter, compaction.Config{
		TableBytes: opt.memoryShare(keyTableShare, math.MaxInt64), PauseBytes: opt.LogBytes,
		Clock: opt.clock, Undecodable: opt.Undecodable})
	s.Reclaimer = reclaim.New(j.dir, j.index, j.pipeline, j.flusher, s.Rewriter,
		reclaim.Config{SmallBytes: opt.SmallBytes, StableMs: cleaner.RoundMs})
	s.Retention = retention.New(j.dir, j.index, j.pipeline, retention.Config{Clock: opt.clock, OnTrim: opt.Began, OnExpiry: opt.Aged})
	s.Recycler = recycle.New(j.dir, j.log, j.files, j.index, j.pipeline, j.reader, s.Compactor,
		recycle.Config{LogBytes: opt.LogBytes, LogFiles: opt.LogFiles, SmallBytes: opt.SmallBytes, LargeBytes: opt.LargeBytes,
			PurgeMs: opt.PurgeMs, FlushesAtOnce: opt.FlushesAtOnce,
			MayKeep: func() bool { return j.identity.Version() >= core.SafeDefaultsVersion }})
	s.Collector = collect.New(j.dir, j.files, j.index, j.reader, s.Rewriter,
		collect.Config{EraseMs: opt.PurgeMs / 2, BlockBytes: opt.SmallBytes / 16})
	return cleaner.New(j.dir, &j.log.Files, j.files, j.index, s,
		cleaner.Config{LogBytes: opt.LogBytes, TakeWritten: j.writers.TakeWritten,
			Unclean: func() bool { return j.identity.Report().Owes }})
}

// recover restores the state of the components, and records the start of this run.
func (j *Journal) recover(opt *Options) (*core.DiskReport, error) {
	target := recovery.Target{Dir: j.dir, Identity: j.identity, Log: j.log, Files: j.files, Index: j.index,
		Pipeline: j.pipeline, Flusher: j.flusher, Reader: j.reader}
	result, err := recovery.Run(target,
		recovery.Config{FlushesAtOnce: opt.FlushesAtOnce, MemoryBytes: opt.MemoryBytes, Spill: opt.Spill})
	if err != nil {
		return nil, err
	}
	if err := j.identity.SaveRun(false); err != nil {
		return nil, err
	}
	j.cleaner.Recycler.Resume(result.Packs, result.Covered)
	j.cleaner.Collector.Resume(result.Incomplete)
	for s := range j.index.AllLocked() {
		s.Unconfirmed = opt.ConfirmRules
	}
	j.index.SetNeedsPurgeLocked(j.index.LenLocked() > 0) // the previous process may have stopped before its purge
	report := j.identity.Report()
	report.Streams, report.Damage = result.Streams, j.dir.TakeWarnings()
	return &report, nil
}

// Close flushes everything, and records a clean shutdown. No other call may be running.
func (j *Journal) Close() error {
	err := j.dir.Writable()
	if err == datadir.ErrClosed {
		return nil
	}
	if err == nil {
		err = j.flusher.FlushAll()
	}
	if err == nil {
		err = j.pipeline.RecordFlush()
	}
	j.dir.MarkClosed()
	j.closeFiles()
	if err == nil {
		err = j.identity.SaveRun(true)
	}
	return cmp.Or(err, j.lock.Close())
}

func (j *Journal) closeFiles() {
	j.dir.Volume.Close()
	j.reader.Close()
	j.log.Close()
	j.files.Close()
}
