package compaction

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/journaltest"
)

func TestTombstonesKeepTheirDurationDespiteTheClock(t *testing.T) {
	c := job{rules: core.Keep{TombstoneMs: 100}, now: core.Now{Wall: 1000}}
	horizon := c.newHorizon()
	c.now = core.Now{Wall: 1099}.Stepped(5000)
	journaltest.Expect(t, "passed after a step", c.passed(horizon), false)
	c.now.Wall++
	journaltest.Expect(t, "passed after its duration", c.passed(horizon), true)
	c.now.Clock.Doubt = core.ClockDisputed
	journaltest.Expect(t, "passed in doubt", c.passed(horizon), false)
}
