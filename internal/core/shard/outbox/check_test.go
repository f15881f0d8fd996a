package outbox_test

import (
	"strings"
	"testing"

	"trine/internal/core/shard/outbox"
)

func TestCheckReportsEachViolation(t *testing.T) {
	for want, violate := range outbox.Violations {
		f := newFixture(t, log, 2, 3)
		f.three()
		equal(t, "error before the violation", f.box.Check(), nil)
		violate(f.box.Lookup(f.def.ID))
		if err := f.box.Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want one that contains %q", err, want)
		}
	}
}
