package node

import (
	"testing"

	"trine/internal/core"
)

func TestOldestWriteFollowsPartialCompletions(t *testing.T) {
	r := &road{}
	d := disks{awaited: []*road{r, {}}}
	r.ages.add(core.Second, 2)
	r.ages.add(core.Second+measureGap-1, 1)
	r.ages.add(2*core.Second, 3)
	for _, tt := range []struct {
		completed int
		want      core.Time
	}{{2, 4 * core.Second}, {2, 3 * core.Second}, {2, 0}} {
		r.ages.complete(tt.completed)
		if got := d.oldestWrite(5 * core.Second); got != tt.want {
			t.Errorf("with %v left: age = %v, want %v", r.ages, got, tt.want)
		}
	}
}
