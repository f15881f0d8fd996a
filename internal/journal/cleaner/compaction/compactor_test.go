package compaction

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/journaltest"
)

func TestStreamAwaitsCompactionIfItsSharedPartsAreOldOrLarge(t *testing.T) {
	clock := func(now core.Stamp) core.Now { return core.Now{Wall: now} }
	young, old := journaltest.WithTimes(journaltest.PartOf(format.InLog, 1, 3, 4), 9001, 9001), journaltest.WithTimes(journaltest.PartOf(format.InPack, 1, 3, 3), 9000, 9000)
	for name, c := range map[string]struct {
		change func(*index.Stream)
		want   bool
	}{
		"old record":        {func(*index.Stream) {}, true},
		"not compacted":     {func(s *index.Stream) { s.Retention.Compact = false }, false},
		"unconfirmed":       {func(s *index.Stream) { s.Unconfirmed = true }, false},
		"damaged":           {func(s *index.Stream) { s.Corruption = "text" }, false},
		"undecodable":       {func(s *index.Stream) { s.Undecodable.Text = "text" }, false},
		"in the tail":       {func(s *index.Stream) { s.Checkpoint.Index = 2 }, false},
		"at the checkpoint": {func(s *index.Stream) { s.Checkpoint.Index = 3 }, true},
		"not dirty":         {func(s *index.Stream) { s.Compacted = 5 }, false},
		"no records":        {func(s *index.Stream) { s.Parts[1].Next = s.Parts[1].Base }, false},
		"young":             {func(s *index.Stream) { s.Parts = []format.Part{s.Parts[0], young} }, false},
		"young and many":    {func(s *index.Stream) { s.Parts, s.Retention.SegmentBytes = []format.Part{young}, 200 }, true},
	} {
		s := &index.Stream{Retention: &core.Keep{Compact: true, SegmentMs: 1000, SegmentBytes: 201}, Checkpoint: index.CheckpointInfo{Index: 5},
			Parts: []format.Part{journaltest.PartOf(format.InSegment, 1, 1, 2), old, journaltest.WithTimes(journaltest.PartOf(format.InLog, 1, 4, 4), 9001, 9001)}}
		c.change(s)
		journaltest.Expect(t, name, New(index.New(nil, index.Config{}), nil, nil, nil, Config{Clock: clock}).AwaitsLocked(s, 10_000), c.want)
	}
}

func TestStableOffsetsOfFewStreamsAreRemembered(t *testing.T) {
	c := New(nil, nil, nil, nil, Config{})
	for id := range core.StreamID(stableOffsetsMax + 1) {
		c.remember(id, stableOffset{})
	}
	journaltest.Expect(t, "remembered streams", len(c.stable), 1)
}
