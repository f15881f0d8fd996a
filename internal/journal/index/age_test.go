package index

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
)

func TestRetentionByAgeFollowsTheClusterTime(t *testing.T) {
	doubted := core.Now{Wall: 1000, Clock: &core.Clock{Doubt: core.ClockJumped}}
	for name, c := range map[string]struct {
		now           core.Now
		firstStamp    core.Stamp
		bytesMax      int64
		start, bySize core.Offset
	}{
		"trusted":                 {now: core.Now{Wall: 1000}, start: 4},
		"in doubt":                {now: doubted},
		"in doubt and too large":  {now: doubted, bytesMax: 1, start: 2, bySize: 2},
		"young before a step":     {now: core.Now{Wall: 50}.Stepped(5000)},
		"old before a step":       {now: core.Now{Wall: 150}.Stepped(5000), start: 4},
		"first part is ahead":     {now: core.Now{Wall: 1000}, firstStamp: 1000 + format.FutureMs},
		"first part is far ahead": {now: core.Now{Wall: 1000}, firstStamp: 1001 + format.FutureMs, start: 4},
	} {
		s := Stream{Retention: &core.Keep{MsMax: 100, BytesMax: c.bytesMax}, Checkpoint: CheckpointInfo{Index: 4},
			Parts: []format.Part{journaltest.WithTimes(journaltest.PartOf(format.InLog, 1, 1, 2), 0, c.firstStamp), journaltest.WithTimes(journaltest.PartOf(format.InLog, 1, 3, 4), 0, 0)}}
		start, bySize := s.RetentionStart(c.now)
		journaltest.Expect(t, name+": start", start, c.start)
		journaltest.Expect(t, name+": start by size", bySize, c.bySize)
	}
}
