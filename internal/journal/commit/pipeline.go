package commit

import (
	"sync"

	"trine/internal/core"
	"trine/internal/journal/datadir"
	"trine/internal/journal/filecache"
	"trine/internal/journal/index"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
)

// Pipeline commits batches. It is safe for concurrent use.
type Pipeline struct {
	dir   *datadir.Dir
	log   *wal.Log
	files *filecache.Cache
	index *index.Index

	progress *sync.Cond // uses the index lock; signaled when a write is applied, or the directory stops

	sharedMu sync.Mutex
	shared   wal.Batch // see Acquire
}

// New returns a pipeline from log to idx.
func New(dir *datadir.Dir, log *wal.Log, files *filecache.Cache, idx *index.Index) *Pipeline {
	pl := &Pipeline{dir: dir, log: log, files: files, index: idx}
	pl.progress = sync.NewCond(idx)
	dir.OnStop(pl.wake)
	return pl
}

// Commit appends a batch to the log, flushes it, and applies it. Any error other than core.Full stops the journal.
func (pl *Pipeline) Commit(batch *wal.Batch) error {
	err := pl.log.Append(batch)
	if err == nil {
		err = pl.log.Sync(batch.Seq)
	}
	if err != nil && vfs.Full(err) {
		return &core.Error{Op: "write journal", Name: pl.dir.Path, Kind: core.Full, Err: err}
	}
	if err != nil {
		return pl.dir.Fail(err)
	}
	err = pl.Apply(batch)
	if err == nil {
		pl.files.RemoveObsolete()
	}
	return err
}

// CommitAll is like Commit for several batches, with one flush. It skips empty ones. If the disk becomes full, it passes
// the remaining batches to reject, and commits the earlier ones.
func (pl *Pipeline) CommitAll(batches []wal.Batch, reject func(rest []wal.Batch, cause error)) error {
	n, seq := 0, uint64(0)
	for ; n < len(batches); n++ {
		batch := &batches[n]
		if batch.Empty() {
			continue
		}
		err := pl.log.Append(batch)
		if err != nil && !vfs.Full(err) {
			return pl.dir.Fail(err)
		}
		if err != nil {
			reject(batches[n:], err)
			break
		}
		seq = batch.Seq
	}
	if seq == 0 {
		return nil
	}
	if err := pl.log.Sync(seq); err != nil {
		return pl.dir.Fail(err)
	}
	for i := range batches[:n] {
		if !batches[i].Empty() {
			if err := pl.Apply(&batches[i]); err != nil {
				return err
			}
		}
	}
	pl.files.RemoveObsolete()
	return nil
}

// Apply is the last step of Commit. It waits until all earlier writes are applied, and then applies a flushed batch.
func (pl *Pipeline) Apply(batch *wal.Batch) error {
	pl.index.Lock()
	defer pl.index.Unlock()
	for pl.index.AppliedLocked() != batch.Seq-1 && pl.dir.Writable() == nil {
		pl.progress.Wait()
	}
	if err := pl.dir.Failure(); err != nil {
		return err
	}
	pl.index.ApplyLocked(batch)
	pl.log.Files.Applied(batch.File)
	pl.progress.Broadcast()
	return nil
}

// wake interrupts the calls that wait in Apply. It takes the lock, so that none is between its check and its wait.
func (pl *Pipeline) wake() {
	pl.index.Lock()
	defer pl.index.Unlock()
	pl.progress.Broadcast()
}
