package recycle_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/cleaner/compaction"
	"trine/internal/journal/cleaner/recycle"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/journaltest/rig"
)

func TestLiveDataMovesToAPackOrASegmentBySize(t *testing.T) {
	r := rig.New(t)
	r.Write(core.Write{Stream: 1, Road: core.FlushEach, Entries: journaltest.EntriesAt(1)})
	r.Write(core.Write{Stream: 2, Road: core.FlushEach, Entries: journaltest.EntriesAt(1, 2)})
	r.Must(r.Pipeline.RotateLog())
	compactor := compaction.New(r.Index, r.Pipeline, r.Reader, r.Rewriter, compaction.Config{})
	recycler := recycle.New(r.Dir, r.Log, r.Files, r.Index, r.Pipeline, r.Reader, compactor,
		recycle.Config{LogFiles: 1, SmallBytes: 400, LargeBytes: rig.LargeBytes})
	journaltest.Expect(t, "recycled before it is due", r.Did(recycler.Recycle()), false)
	recycler.ScheduleLogs(1)
	r.Did(recycler.Recycle())
	journaltest.Expect(t, "streams listed for the recycled file", len(r.Index.InLogLocked(1)), 0)
	r = r.AfterPowerFailure()
	journaltest.Expect(t, "covered generation", r.Recovered.Covered, 1)
	journaltest.Expect(t, "small stream", r.Layout(1), "pack 1-1")
	journaltest.Expect(t, "large stream", r.Layout(2), "segment 1-2")
}
