package flusher_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/journaltest/rig"
)

func TestCheckpointIsStoredWithTheFlushOfItsEntries(t *testing.T) {
	r := rig.New(t)
	r.Write(core.Write{Stream: 1, Entries: journaltest.EntriesAt(1, 2), Checkpoint: journaltest.CheckpointAt(2)})
	journaltest.Expect(t, "unflushed bytes", r.Flusher.UnflushedBytes(), 400)
	journaltest.Expect(t, "checkpoint before the flush", r.Index.GetLocked(1).Checkpoint.Index, 0)
	r.Did(r.Flusher.FlushDue(0, false))
	r = r.AfterPowerFailure()
	journaltest.Expect(t, "checkpoint", r.Index.GetLocked(1).Checkpoint.Index, 2)
	journaltest.Expect(t, "entries", r.Indexes(1), []int{1, 2})
}
