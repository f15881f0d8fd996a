package appender_test

import (
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/appender"
)

func TestCheckReportsEachViolation(t *testing.T) {
	for want, violate := range appender.Violations {
		f := newFixture(t, mirror)
		f.gathered(0, core.AckCommit)
		f.gathered(2, core.AckCommit)
		f.Marked() // clears the mark
		equal(t, "error before the violation", f.a.Check(), nil)
		violate(f.r)
		if err := f.a.Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want one that contains %q", err, want)
		}
	}
}
