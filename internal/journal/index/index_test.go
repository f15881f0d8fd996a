package index_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/journaltest/rig"
)

func TestRemovedStreamReleasesItsSegmentsAndStaysRemoved(t *testing.T) {
	r := rig.New(t)
	r.AddSegment(1, journaltest.EntriesAt(1, 2)...)
	name := r.Files.PartName(&r.Index.GetLocked(1).Parts[0])
	journaltest.Expect(t, "bytes", r.Index.Bytes(1), 400)
	r.Write(core.Write{Stream: 1, Remove: true})
	r.Must(r.Pipeline.Trim(1, 1))
	journaltest.Expect(t, "removed", r.Index.GetLocked(1).Removed, true)
	journaltest.Expect(t, "segment exists", r.Exists(name), false)
	journaltest.Expect(t, "purge is needed", r.Index.NeedsPurgeLocked(), true)
}
