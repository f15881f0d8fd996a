package writer_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/journaltest/rig"
)

func TestPathAndSizeDetermineTheFile(t *testing.T) {
	r := rig.New(t)
	r.Write(core.Write{Stream: 1, Road: core.FlushEach, Entries: journaltest.EntriesAt(1)})
	r.Write(core.Write{Stream: 1, Road: core.FlushEach, Entries: []core.Entry{journaltest.SizedEntry(2, 2*rig.LargeBytes, 1)}})
	r.Write(core.Write{Stream: 1, Road: core.FlushLazy, Entries: journaltest.EntriesAt(3)})
	journaltest.Expect(t, "parts", r.Layout(1), "log 1-1, segment 2-2, segment 3-3 open")
	journaltest.Expect(t, "durable entries", r.AfterPowerFailure().Indexes(1), []int{1, 2})
	journaltest.Expect(t, "written bytes", r.Writers.TakeWritten(), 400+2*rig.LargeBytes)
	journaltest.Expect(t, "written bytes since then", r.Writers.TakeWritten(), 0)
}

func TestRejectedWriteBlocksOnlyItsStream(t *testing.T) {
	r := rig.New(t)
	rejected, err := r.Writers.NewSynced().Write([]core.Write{
		{ID: 1, Stream: 1, Entries: journaltest.EntriesAt(5)},
		{ID: 2, Stream: 1, Entries: journaltest.EntriesAt(1)},
		{ID: 3, Stream: 2, Entries: journaltest.EntriesAt(1)},
	})
	if err != nil || len(rejected) != 2 {
		t.Fatalf("rejected %v with the error %v, want two writes", rejected, err)
	}
	journaltest.ExpectError(t, "first write", rejected[0].Err, "non-contiguous")
	journaltest.ExpectError(t, "second write", rejected[1].Err, "an earlier write")
	journaltest.Expect(t, "other stream", r.Indexes(2), []int{1})
}

func TestSyncOnTheCatchUpPathFlushesOnlyItsStream(t *testing.T) {
	r := rig.New(t)
	r.Write(core.Write{Stream: 1, Road: core.FlushLazy, Entries: journaltest.EntriesAt(1)})
	r.Write(core.Write{Stream: 2, Road: core.FlushLazy, Entries: journaltest.EntriesAt(1)})
	rejected, err := r.Writers.NewUnsynced().WriteCatchUp([]core.Write{{Stream: 1, Aside: true, Sync: true}, {Stream: 2, Aside: true}})
	r.Must(err)
	journaltest.Expect(t, "rejected writes", len(rejected), 0)
	journaltest.Expect(t, "parts", r.Layout(1), "segment 1-1 open")
	recovered := r.AfterPowerFailure()
	journaltest.Expect(t, "durable entries with Sync", recovered.Indexes(1), []int{1})
	journaltest.Expect(t, "durable entries without Sync", recovered.Indexes(2), []int{})
}
