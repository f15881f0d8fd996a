package storage

import (
	"slices"
	"testing"

	"trine/internal/core"
)

func TestCoarsenClosesOnlyTheSmallestGaps(t *testing.T) {
	var exact, pairs []core.OffsetRange
	for i := range core.Offset(reclaimRangesMin) {
		from, to := 100*i, 100*i+4
		exact = append(exact, core.OffsetRange{From: from, To: from}, core.OffsetRange{From: to, To: to})
		pairs = append(pairs, core.OffsetRange{From: from, To: to})
	}
	for backlog, want := range map[int64][]core.OffsetRange{1 << 20: pairs, 2 << 30: exact} {
		got := coarsen(core.Reclaim{Keep: slices.Clone(exact)}, backlog).Keep
		if !slices.Equal(got, want) {
			t.Errorf("backlog of %d bytes: got %d ranges from %v, want %d from %v", backlog, len(got), got[0], len(want), want[0])
		}
	}
}
