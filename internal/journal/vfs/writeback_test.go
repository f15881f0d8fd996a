package vfs

import (
	"testing"
	"time"
)

func TestOnlyFastGrowingSegmentsAreWrittenBackEarly(t *testing.T) {
	const unit, fast, slow = writebackBytes, writebackWithin, writebackWithin + 1
	var w writeback
	now, size := time.Unix(1e9, 0), int64(0)
	for _, step := range []struct {
		name      string
		after     time.Duration
		end       int64
		offset, n int64
	}{
		{"rate not known yet", 0, unit + 1, 0, 0},
		{"no boundary reached", 0, 2*unit - 1, 0, 0},
		{"fast", fast, 2 * unit, 0, 2 * unit},
		{"starts at a boundary", 0, 2*unit + 1, 0, 0},
		{"slow", slow, 3*unit + 1, 0, 0},
		{"fast again", fast, 4*unit + 1, 2 * unit, 2 * unit},
		{"several boundaries", fast, 7*unit + 1, 4 * unit, 3 * unit},
	} {
		now = now.Add(step.after)
		offset, n := w.due(size, step.end, func() time.Time { return now })
		if size = step.end; offset != step.offset || n != step.n {
			t.Errorf("%s: %d bytes at %d, want %d at %d", step.name, n, offset, step.n, step.offset)
		}
	}
}
