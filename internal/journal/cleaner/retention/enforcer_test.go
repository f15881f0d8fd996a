package retention_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/cleaner/retention"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/journaltest/rig"
)

func TestSizeIsEnforcedAndExpiryIsReported(t *testing.T) {
	r := rig.New(t)
	r.Write(core.Write{Stream: 1, Keep: &core.Keep{BytesMax: 400, MsMax: 100}})
	for _, e := range journaltest.EntriesAt(1, 2, 3) {
		r.AddSegment(1, e)
	}
	var trimmed, expired core.Offset
	enforcer := retention.New(r.Dir, r.Index, r.Pipeline, retention.Config{
		Clock:    rig.Clock,
		OnTrim:   func(_ core.StreamID, start core.Offset) { trimmed = start },
		OnExpiry: func(_ core.StreamID, start core.Offset) { expired = start },
	})
	r.Did(enforcer.Enforce(r.Index.GetLocked(1), 1000))
	journaltest.Expect(t, "start by size", trimmed, 1)
	journaltest.Expect(t, "start by age", expired, 3)
	journaltest.Expect(t, "durable entries", r.AfterPowerFailure().Indexes(1), []int{2, 3})
}
