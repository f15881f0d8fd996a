package recycle

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/cleaner/compaction"
	"trine/internal/journal/datadir"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/pack"
	"trine/internal/journal/wal"
)

func TestOldPacksAreRewrittenIfTheyAreManyOrMostlyGarbage(t *testing.T) {
	for _, c := range []struct {
		packs   int
		purge   uint64
		extra   int64 // beyond twice the live bytes and packWasteMax
		withLog bool
		want    int
	}{
		{PacksMax, 0, 0, true, 0}, {PacksMax + 1, 0, 0, false, PacksMax / 2}, {5, 2, 0, false, 2}, {PacksMax, PacksMax, 0, false, PacksMax / 2},
		{2, 0, 1, true, 1}, {2, 0, 1, false, 0}, {1, 0, 1, true, 0},
	} {
		rec := &Recycler{purge: purge{pack: c.purge}, index: index.New(nil, index.Config{})}
		rec.index.PutLocked(&index.Stream{ID: 1, Parts: []format.Part{journaltest.PartOf(format.InPack, 1, 1, 3), journaltest.PartOf(format.InLog, 1, 4, 4)}})
		for n := range uint64(c.packs) {
			rec.packs = append(rec.packs, &pack.Pack{Number: n + 1})
		}
		rec.packs[0].Size = 2*300 + packWasteMax + c.extra
		journaltest.Expect(t, fmt.Sprintf("%+v", c), len(rec.duePacks(c.withLog)), c.want)
	}
}

func TestRecyclingGroupsPartsBySizeAndAge(t *testing.T) {
	// Generation 1 of the log and pack 1 are recycled. A small run has less than 500 bytes, and a segment at most 900.
	log, segment := func(first, last core.Index) format.Part { return journaltest.PartOf(format.InLog, 1, first, last) }, journaltest.PartOf(format.InSegment, 1, 1, 4)
	for name, c := range map[string]struct {
		parts    []format.Part
		separate bool
		want     string
	}{
		"small":             {[]format.Part{segment, log(5, 6), log(7, 8), journaltest.PartOf(format.InLog, 2, 9, 9)}, false, "[log 5-6, log 7-8 to pack]"},
		"large":             {[]format.Part{log(1, 2), log(3, 5)}, false, "[log 1-2, log 3-5 to segment]"},
		"small, kept pack":  {[]format.Part{journaltest.PartOf(format.InPack, 1, 1, 1), journaltest.PartOf(format.InPack, 2, 2, 2), log(3, 3)}, false, "[pack 1-1 to pack log 3-3 to pack]"},
		"large with a pack": {[]format.Part{journaltest.PartOf(format.InPack, 2, 1, 4), log(5, 5)}, false, "[pack 1-4, log 5-5 to segment]"},
		"only a kept pack":  {[]format.Part{journaltest.PartOf(format.InPack, 2, 1, 9)}, false, "[]"},
		"for compaction":    {[]format.Part{journaltest.PartOf(format.InPack, 2, 1, 1)}, true, "[pack 1-1 to segment]"},
		"fills the segment": {[]format.Part{segment, log(5, 9)}, false, "[log 5-9 to segment 1-4]"},
		"exceeds it":        {[]format.Part{segment, log(5, 10)}, false, "[log 5-10 to segment]"},
		"truncated segment": {[]format.Part{journaltest.WithFlags(segment, format.PartTruncated), log(5, 9)}, false, "[log 5-9 to segment]"},
		"after another log": {[]format.Part{journaltest.PartOf(format.InLog, 2, 1, 4), log(5, 9)}, false, "[log 5-9 to segment]"},
		"segment is young":  {[]format.Part{journaltest.WithTimes(segment, 0, 0), journaltest.WithTimes(log(5, 9), 1, 40_000)}, false, "[log 5-9 to segment 1-4]"},
		"segment is old":    {[]format.Part{journaltest.WithTimes(segment, 0, 0), journaltest.WithTimes(log(5, 8), 1, 40_001), log(9, 9)}, false, "[log 5-8, log 9-9 to segment]"},
		"long time span": {[]format.Part{log(1, 1), journaltest.WithTimes(log(2, 2), 0, 10), journaltest.WithTimes(log(3, 3), 20, 40_000), journaltest.WithTimes(log(4, 4), 40_001, 40_001)}, false,
			"[log 1-1, log 2-2, log 3-3 to pack log 4-4 to pack]"},
	} {
		rec := &Recycler{cfg: Config{SmallBytes: 500}, index: index.New(nil, index.Config{SegmentBytes: 900}),
			files: filecache.New(datadir.New(nil, "d", 0, nil), nil, filecache.Config{}), compactor: &compaction.Compactor{}}
		r, m := &job{rec: rec, logs: []*wal.File{{Gen: 1}}, old: []*pack.Pack{{Number: 1}}}, &move{s: &index.Stream{Retention: &core.Keep{SegmentMs: 40_000}}}
		r.planParts(m, c.parts, c.separate)
		var runs []string
		for _, u := range m.runs {
			target := map[bool]string{false: "pack", true: "segment"}[u.toSegment]
			if u.into != nil {
				target = journaltest.PartsText([]format.Part{*u.into})
			}
			runs = append(runs, journaltest.PartsText(u.old)+" to "+target)
		}
		journaltest.Expect(t, name, runs, c.want)
	}
}

// With a scan of the moved parts for each newer one, this would take many minutes.
func TestPublishingManyPartsTakesLinearTime(t *testing.T) {
	const each = 400_000
	parts := make([]format.Part, 2*each)
	for i := range parts {
		parts[i] = format.Part{Kind: format.InLog, File: uint64(1 + i/each), Pos: int64(i), First: core.Index(i + 1), Last: core.Index(i + 1)}
	}
	result := journaltest.PartOf(format.InSegment, 1, 1, each)
	got := (&move{log: 1, runs: []run{{old: parts[:each], result: result, moved: true}}}).apply(parts)
	journaltest.Expect(t, "number of parts", len(got), 1+each)
	journaltest.Expect(t, "first parts", journaltest.PartsText(got[:2]), "segment 1-400000, log 400001-400001")
}

func TestTruncationAmongDroppedEntriesLeavesNoCopy(t *testing.T) {
	old, segment := journaltest.PartOf(format.InLog, 1, 3, 8), journaltest.PartOf(format.InSegment, 1, 1, 2)
	for name, c := range map[string]struct {
		u    run
		last core.Index // after the truncation
		want string
	}{
		"before the copy":   {run{result: journaltest.PartOf(format.InPack, 1, 6, 8)}, 5, "segment 1-2"},
		"at its first":      {run{result: journaltest.PartOf(format.InPack, 1, 6, 8)}, 6, "segment 1-2, pack 6-6"},
		"after its last":    {run{result: journaltest.PartOf(format.InPack, 1, 3, 5)}, 5, "segment 1-2, pack 3-5"},
		"appended":          {run{result: journaltest.PartOf(format.InSegment, 1, 1, 8), into: &segment}, 5, "segment 1-5"},
		"nothing is wanted": {run{}, 8, "segment 1-2"},
	} {
		c.u.old, c.u.moved = []format.Part{old}, true
		got := (&move{log: 1, runs: []run{c.u}}).apply([]format.Part{segment, journaltest.PartOf(format.InLog, 1, 3, c.last)})
		journaltest.Expect(t, name, journaltest.PartsText(got), c.want)
		p := got[len(got)-1]
		journaltest.Expect(t, name+": truncated, and end offset", fmt.Sprint(p.Flags == format.PartTruncated, p.Next), fmt.Sprint(p.Last < c.u.result.Last && p != segment, p.Last))
	}
}
