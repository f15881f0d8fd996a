package core

import "testing"

func TestCountExcludesTheGap(t *testing.T) {
	gap := OffsetGap{From: 10, To: 110}
	for name, c := range map[string]struct {
		gap      OffsetGap
		from, to Offset
		want     int64
	}{
		"no gap":        {OffsetGap{}, 3, 8, 5},
		"before":        {gap, 3, 10, 7},
		"exactly":       {gap, 10, 110, 0},
		"across":        {gap, 8, 113, 5},
		"ends inside":   {gap, 8, 50, 2},
		"begins inside": {gap, 50, 113, 3},
		"after":         {gap, 110, 113, 3},
		"backward":      {gap, 113, 8, -5},
	} {
		if got := c.gap.Count(c.from, c.to); got != c.want {
			t.Errorf("%s: got %d messages, want %d", name, got, c.want)
		}
	}
}
