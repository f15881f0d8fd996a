package compaction_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/cleaner/compaction"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/journaltest/rig"
)

func TestCompactionKeepsTheLastRecordOfEachKeyAndPauses(t *testing.T) {
	r := rig.New(t)
	r.Write(core.Write{Stream: 1, Keep: &core.Keep{Compact: true}})
	for i, key := range []string{"a", "b", "a"} {
		r.AddSegment(1, journaltest.RecordsEntry(core.Index(i+1), core.Offset(i), 1, [2]string{key, "value"}))
	}
	c := compaction.New(r.Index, r.Pipeline, r.Reader, r.Rewriter, compaction.Config{TableBytes: 1 << 10, Clock: rig.Clock})
	s, paused := r.Index.GetLocked(1), false
	r.Did(c.Compact(s, 1, func() error {
		paused = c.Paused() == s
		return nil
	}))
	journaltest.Expect(t, "entries", r.Indexes(1), []int{2, 3})
	journaltest.Expect(t, "paused during the compaction", paused, true)
	journaltest.Expect(t, "paused afterward", c.Paused() != nil, false)
}
