package journal

import (
	"testing"

	"trine/internal/core"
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
		"first part is ahead":     {now: core.Now{Wall: 1000}, firstStamp: 1000 + futureMs},
		"first part is far ahead": {now: core.Now{Wall: 1000}, firstStamp: 1001 + futureMs, start: 4},
	} {
		s := stream{keep: &core.Keep{MsMax: 100, BytesMax: c.bytesMax}, cp: point{Index: 4},
			parts: []part{partOf(inLog, 1, 1, 2).between(0, c.firstStamp), partOf(inLog, 1, 3, 4).between(0, 0)}}
		start, bySize := s.expired(c.now)
		expect(t, name+": start", start, c.start)
		expect(t, name+": start by size", bySize, c.bySize)
	}
}

func TestTombstonesKeepTheirDurationDespiteTheClock(t *testing.T) {
	c := compaction{keep: core.Keep{TombstoneMs: 100}, now: core.Now{Wall: 1000}}
	horizon := c.newHorizon()
	c.now = core.Now{Wall: 1099}.Stepped(5000)
	expect(t, "passed after a step", c.passed(horizon), false)
	c.now.Wall++
	expect(t, "passed after its duration", c.passed(horizon), true)
	c.now.Clock.Doubt = core.ClockDisputed
	expect(t, "passed in doubt", c.passed(horizon), false)
}
