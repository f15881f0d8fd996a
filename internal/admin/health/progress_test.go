package health

import (
	"testing"

	"trine/internal/core"
)

func TestLagOfAReplicaThatNeverAnsweredIsUnknown(t *testing.T) {
	if got := lacking(305, core.CopyState{Last: 300}); got != 5 {
		t.Errorf("replica at 300 of 305 lacks %d", got)
	}
	if got := lacking(305, core.CopyState{}); got != 0 {
		t.Errorf("replica at an unknown position lacks %d", got)
	}
}
