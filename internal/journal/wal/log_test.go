package wal_test

import (
	"slices"
	"testing"

	"trine/internal/journal/journaltest"
	"trine/internal/journal/journaltest/rig"
	"trine/internal/journal/wal"
)

func appendEntry(r *rig.Rig) *wal.Batch {
	batch := &wal.Batch{}
	batch.Reset()
	batch.AddEntry(1, &journaltest.EntriesAt(1)[0], 0)
	r.Must(r.Log.Append(batch))
	return batch
}

func TestOneFlushCoversAllEarlierWrites(t *testing.T) {
	r := rig.New(t)
	first, second := appendEntry(r), appendEntry(r)
	r.Must(r.Log.Sync(first.Seq))
	r.Must(r.Log.Sync(second.Seq))
	journaltest.Expect(t, "flushes, including that of the file header", r.Log.Stats().Flushes, 2)
	journaltest.Expect(t, "flush is recorded", r.Log.FlushRecorded(), false)
}

func TestFileIsReusedOnlyAfterItIsAppliedAndUnpinned(t *testing.T) {
	r := rig.New(t)
	file, files := appendEntry(r).File, &r.Log.Files
	r.Must(r.Log.Rotate())
	appendEntry(r)
	journaltest.Expect(t, "recyclable with an unapplied write", len(files.Recyclable(0, 0)), 0)
	files.Applied(file)
	journaltest.Expect(t, "recyclable afterward", slices.Equal(files.Recyclable(0, 0), []*wal.File{file}), true)
	files.Pin(file.Gen)
	files.Retire(file)
	r.Log.FreeRetired(1, 0)
	journaltest.Expect(t, "spares while it is pinned", len(r.Log.State().Spares), 0)
	files.Unpin(file)
	r.Log.FreeRetired(1, 0)
	r.Must(r.Log.Rotate())
	journaltest.Expect(t, "next file", r.Log.Active().Name, file.Name)
}
