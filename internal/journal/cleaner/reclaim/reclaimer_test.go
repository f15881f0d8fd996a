package reclaim_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/cleaner/reclaim"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/journaltest/rig"
)

func TestDeadSegmentsAreDroppedAndSparseOnesShrunk(t *testing.T) {
	r := rig.New(t)
	r.AddSegment(1, journaltest.EntriesAt(1, 2)...)
	r.AddSegment(1, journaltest.EntriesAt(3, 4, 5)...)
	r.Write(core.Write{Stream: 1, Road: core.FlushEach, Reclaim: &core.Reclaim{Below: 5, Keep: []core.OffsetRange{{From: 3, To: 3}}}})
	reclaimer := reclaim.New(r.Dir, r.Index, r.Pipeline, r.Flusher, r.Rewriter, reclaim.Config{})
	r.Must(reclaimer.DropSegments())
	journaltest.Expect(t, "parts after the drop", r.Layout(1), "segment 3-5")
	journaltest.Expect(t, "bytes read", r.Rewriter.BytesRead(), 0)
	r.Did(reclaimer.Shrink(r.Index.GetLocked(1), 1, 1000))
	journaltest.Expect(t, "parts after shrinking", r.Layout(1), "segment 4-4")
}
