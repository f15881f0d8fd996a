package index

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
)

func TestIndivisibleAndUncheckpointedBatchesStayWhole(t *testing.T) {
	plain := journaltest.RecordsEntry(1, 0, 1, [2]string{"a", "1"}, [2]string{"b", "2"})
	var b record.Builder
	b.Reset(0, 0, 1)
	b.AddAll(make([]core.Record, 2), &core.NamedBatch{Producer: "p", Last: 1})
	for name, c := range map[string]struct {
		data       []byte
		checkpoint core.Index
		whole      bool
	}{
		"plain":       {plain.Data, 1, false},
		"in the tail": {plain.Data, 0, true},
		"named":       {b.Finish(), 1, true},
		"undecodable": {journaltest.BatchOf(0, 1, 2, 100, 1), 1, true},
	} {
		k := Liveness{Checkpoint: c.checkpoint, Reclaim: &core.Reclaim{Below: 1}}
		left := k.Shrink(new(format.EntryHeader(1, &plain, 0)), c.data)
		journaltest.Expect(t, name, slices.Equal(left, c.data), c.whole)
	}
}
