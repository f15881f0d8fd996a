package delivery_test

import (
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/delivery"
)

func TestCheckReportsEachViolation(t *testing.T) {
	for want, violate := range delivery.Violations {
		f := newFixture(t, mirror, core.QueueSettings{})
		f.attach(1, core.AttachAsk{})
		f.base.Add("a")
		f.expect("delivery", "1:a")
		f.Marked() // clears the mark
		equal(t, "error before the violation", f.d.Check(), nil)
		violate(&f.d, f.r)
		if err := f.d.Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want one that contains %q", err, want)
		}
	}
}
