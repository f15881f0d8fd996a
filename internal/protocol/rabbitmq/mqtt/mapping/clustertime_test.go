package mapping

import (
	"testing"

	"trine/internal/core"
)

func TestAgedTimeIgnoresSteps(t *testing.T) {
	const stored = 10_000
	now := core.Now{Wall: stored + 300}
	for name, c := range map[string]struct {
		now core.Now
		age core.Stamp
	}{
		"forward":  {now.Stepped(5000), 300},
		"backward": {now.Stepped(-5000), 0},
		"unknown":  {core.Now{Wall: 90_000, Clock: &core.Clock{Doubt: core.ClockUnknown}}, 0},
	} {
		if age := AgedTime(c.now, stored) - stored; age != c.age {
			t.Errorf("%s: the age is %d, want %d", name, age, c.age)
		}
	}
}
