package format_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
)

func TestEntryJoinsThePreviousPartIfItIsClose(t *testing.T) {
	const separate = 255
	log, segment := journaltest.WithTimes(journaltest.PartOf(format.InLog, 1, 1, 4), 0, 0), journaltest.WithTimes(journaltest.PartOf(format.InSegment, 1, 1, 4), 0, 0) // bytes 100 to 500
	for name, c := range map[string]struct {
		p     format.Part
		at    format.Location
		index core.Index
		size  int
		stamp core.Stamp
		fill  uint8
		flags uint8
	}{
		"adjacent":                {log, format.Location{Kind: format.InLog, File: 1, Pos: 500}, 5, 200, 0, 0, 0},
		"half its size away":      {log, format.Location{Kind: format.InLog, File: 1, Pos: 700}, 5, 200, 0, 0, format.PartInterleaved},
		"further away":            {log, format.Location{Kind: format.InLog, File: 1, Pos: 701}, 5, 200, 0, 0, separate},
		"overlapping":             {log, format.Location{Kind: format.InLog, File: 1, Pos: 499}, 5, 200, 0, 0, separate},
		"largest part":            {log, format.Location{Kind: format.InLog, File: 1, Pos: 500}, 5, format.JoinBytesMax - 400, 0, 0, 0},
		"too large":               {log, format.Location{Kind: format.InLog, File: 1, Pos: 500}, 5, format.JoinBytesMax - 399, 0, 0, separate},
		"skipped index":           {log, format.Location{Kind: format.InLog, File: 1, Pos: 500}, 6, 200, 0, 0, format.PartGaps},
		"repeated index":          {log, format.Location{Kind: format.InLog, File: 1, Pos: 500}, 4, 200, 0, 0, separate},
		"another file":            {log, format.Location{Kind: format.InLog, File: 2, Pos: 500}, 5, 200, 0, 0, separate},
		"another kind":            {log, format.Location{Kind: format.InPack, File: 1, Pos: 500}, 5, 200, 0, 0, separate},
		"after a truncation":      {journaltest.WithFlags(log, format.PartTruncated), format.Location{Kind: format.InLog, File: 1, Pos: 500}, 5, 200, 0, 0, separate},
		"fill":                    {journaltest.WithFlags(log, format.PartCatchUp), format.Location{Kind: format.InLog, File: 1, Pos: 500}, 5, 200, 0, format.FlagCatchUp, format.PartCatchUp},
		"after a fill":            {journaltest.WithFlags(log, format.PartCatchUp), format.Location{Kind: format.InLog, File: 1, Pos: 500}, 5, 200, 0, 0, separate},
		"within the segment age":  {log, format.Location{Kind: format.InLog, File: 1, Pos: 500}, 5, 200, 40_000, 0, 0},
		"after the segment age":   {log, format.Location{Kind: format.InLog, File: 1, Pos: 500}, 5, 200, 40_001, 0, separate},
		"segment, large and late": {segment, format.Location{Kind: format.InSegment, File: 1, Pos: 500}, 5, format.JoinBytesMax, 40_001, 0, 0},
		"segment, not adjacent":   {segment, format.Location{Kind: format.InSegment, File: 1, Pos: 501}, 5, 200, 0, 0, separate},
	} {
		e, ps := journaltest.SizedEntry(c.index, c.size, c.stamp), []format.Part{c.p}
		h := format.EntryHeader(1, &e, c.fill)
		format.AddEntry(&ps, &h, e.Data, c.at, &core.Keep{SegmentMs: 40_000})
		if len(ps) == 2 {
			ps[0].Flags = separate
		} else {
			journaltest.Expect(t, name+": oldest timestamp", ps[0].FirstTime, 0)
		}
		journaltest.Expect(t, name, ps[0].Flags, c.flags)
	}
}

func TestPartWithoutRecordsHasNoAge(t *testing.T) {
	p := format.Part{Base: 5, Next: 6}
	journaltest.Expect(t, "old with a record", p.OlderThan(10, 10), true)
	p.Next = p.Base
	journaltest.Expect(t, "old without records", p.OlderThan(10, 10), false)
}
