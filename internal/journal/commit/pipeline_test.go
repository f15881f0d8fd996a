package commit_test

import (
	"syscall"
	"testing"
	"testing/synctest"

	"trine/internal/core"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/journaltest/rig"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
)

func batchWith(i core.Index) *wal.Batch {
	batch := &wal.Batch{}
	batch.Reset()
	batch.AddEntry(1, &journaltest.EntriesAt(i)[0], 0)
	return batch
}

func TestCommitWaitsForEarlierWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, first, done := rig.New(t), batchWith(1), make(chan error, 1)
		r.Must(r.Log.Append(first))
		go func() { done <- r.Pipeline.Commit(batchWith(2)) }()
		synctest.Wait()
		journaltest.Expect(t, "completed commits", len(done), 0)
		r.Must(r.Pipeline.Apply(first))
		r.Must(<-done)
		journaltest.Expect(t, "entries", r.Indexes(1), []int{1, 2})
	})
}

func TestBatchCanBeRetriedAfterAFullDisk(t *testing.T) {
	r := rig.New(t)
	r.Must(r.Pipeline.Commit(batchWith(1)))
	r.Faults.Inject(vfs.Fault{Op: vfs.OpWrite, Err: syscall.ENOSPC, Times: 1})
	batch := batchWith(2)
	journaltest.Expect(t, "kind of error", core.KindOf(r.Pipeline.Commit(batch)), core.Full)
	journaltest.Expect(t, "visible entries", r.Indexes(1), []int{1})
	r.Must(r.Pipeline.Commit(batch))
	journaltest.Expect(t, "durable entries", r.AfterPowerFailure().Indexes(1), []int{1, 2})
}
