package index

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/varint"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
)

func TestNotesDropExactlyTheUnneededParts(t *testing.T) {
	reclaim := func(below core.Offset, keep ...core.OffsetRange) []byte {
		return varint.Of(func(e *varint.Encoder) { e.Reclaim(&core.Reclaim{Below: below, Keep: keep}) })
	}
	replace := func(files []uint64, ps ...format.Part) []byte {
		return varint.Of(func(e *varint.Encoder) {
			e.Uint(uint64(len(files)))
			for _, n := range files {
				e.Uint(n)
			}
			format.EncodeParts(e, ps)
		})
	}
	starting := func(i core.Index, start core.Offset) []byte {
		return varint.EncodeCheckpoint(&core.Checkpoint{Index: i, Start: start})
	}
	const all = "pack 1-2, segment 3-4, log 5-6, segment 7-8 open"
	for name, c := range map[string]struct {
		h          format.Header
		data       []byte
		left, gone string
		last       core.Index
		cleaned    core.Index
	}{
		"trim inside a part":    {format.Header{Kind: format.NoteTrim, Base: 1}, nil, all, "", 8, 6},
		"trim of a part":        {format.Header{Kind: format.NoteTrim, Base: 2}, nil, "segment 3-4, log 5-6, segment 7-8 open", "pack 1-2", 8, 6},
		"trim of all":           {format.Header{Kind: format.NoteTrim, Base: 8}, nil, "segment 7-8 open", "pack 1-2, segment 3-4, log 5-6", 8, 6},
		"older checkpoint":      {format.Header{Kind: format.NoteCheckpoint}, starting(5, 8), all, "", 8, 6},
		"same checkpoint":       {format.Header{Kind: format.NoteCheckpoint}, starting(6, 4), "log 5-6, segment 7-8 open", "pack 1-2, segment 3-4", 8, 6},
		"later checkpoint":      {format.Header{Kind: format.NoteCheckpoint}, starting(9, 9), "segment 7-8 open", "pack 1-2, segment 3-4, log 5-6", 9, 6},
		"reclaim of all":        {format.Header{Kind: format.NoteReclaim}, reclaim(8), "segment 3-4, segment 7-8 open", "", 8, 6},
		"older reclaim":         {format.Header{Kind: format.NoteReclaim}, reclaim(1), all, "", 8, 6},
		"same reclaim":          {format.Header{Kind: format.NoteReclaim}, reclaim(2), "segment 3-4, log 5-6, segment 7-8 open", "", 8, 6},
		"reclaim at the edges":  {format.Header{Kind: format.NoteReclaim}, reclaim(6, core.OffsetRange{From: 1, To: 4}), all, "", 8, 6},
		"reclaim between":       {format.Header{Kind: format.NoteReclaim}, reclaim(6, core.OffsetRange{From: 2, To: 3}), "segment 3-4, segment 7-8 open", "", 8, 6},
		"cut inside a part":     {format.Header{Kind: format.NoteTruncate, Index: 8, Base: 7}, nil, "pack 1-2, segment 3-4, log 5-6, segment 7-7", "", 7, 6},
		"cut between parts":     {format.Header{Kind: format.NoteTruncate, Index: 5, Base: -1}, nil, "pack 1-2, segment 3-4", "log 5-6, segment 7-8 open", 4, 4},
		"cut after the end":     {format.Header{Kind: format.NoteTruncate, Index: 10, Base: -1}, nil, all, "", 8, 6},
		"install":               {format.Header{Kind: format.NoteInstall}, starting(7, 0), "pack 5-7", all + ", pack 8-9", 7, 0},
		"install above":         {format.Header{Kind: format.NoteInstallAbove, Index: 3, Base: 3}, starting(9, 0), "pack 1-2, segment 3-3, pack 5-7, pack 8-9", "log 5-6, segment 7-8 open", 9, 3},
		"unfill":                {format.Header{Kind: format.NoteDropCatchUp}, nil, all, "pack 5-7, pack 8-9", 8, 6},
		"remove":                {format.Header{Kind: format.NoteRemove}, nil, "", all + ", pack 5-7, pack 8-9", 0, 0},
		"compacted":             {format.Header{Kind: format.NoteCompacted, Index: 7}, nil, all, "", 8, 7},
		"rewritten":             {format.Header{Kind: format.NoteParts}, replace([]uint64{1}, journaltest.PartOf(format.InSegment, 9, 4, 4)), "pack 1-2, segment 4-4, log 5-6, segment 7-8 open", "segment 3-4", 8, 6},
		"rewritten but deleted": {format.Header{Kind: format.NoteParts}, replace([]uint64{5}, journaltest.PartOf(format.InSegment, 9, 4, 4)), all, "segment 4-4", 8, 6},
		"rewritten but cut":     {format.Header{Kind: format.NoteParts}, replace([]uint64{1, 5}, journaltest.PartOf(format.InSegment, 9, 5, 6)), "pack 1-2, log 5-6, segment 7-8 open", "segment 3-4, segment 5-6", 8, 6},
	} {
		s := Stream{Last: 8, HasCheckpoint: true, Checkpoint: CheckpointInfo{Index: 6}, Compacted: 6, Reclaim: &core.Reclaim{Below: 2, Keep: []core.OffsetRange{{To: 1}}},
			Parts:   []format.Part{journaltest.PartOf(format.InPack, 1, 1, 2), journaltest.PartOf(format.InSegment, 1, 3, 4), journaltest.PartOf(format.InLog, 1, 5, 6), journaltest.WithFlags(journaltest.PartOf(format.InSegment, 2, 7, 8), format.PartOpen)},
			CatchUp: []format.Part{journaltest.PartOf(format.InPack, 2, 5, 7), journaltest.PartOf(format.InPack, 3, 8, 9)}}
		var gone []format.Part
		journaltest.ExpectError(t, name, s.ApplyNote(&c.h, c.data, format.Location{}, func(ps []format.Part) { gone = append(gone, ps...) }), "")
		journaltest.Expect(t, name, journaltest.PartsText(s.Parts), c.left)
		journaltest.Expect(t, name+": dropped parts", journaltest.PartsText(gone), c.gone)
		journaltest.Expect(t, name+": last and compacted index", fmt.Sprint(s.Last, s.Compacted), fmt.Sprint(c.last, c.cleaned))
		if c.left != all && s.Version == 0 {
			t.Errorf("%s: running loads cannot notice the change", name)
		}
		for _, p := range s.Parts {
			journaltest.Expect(t, name+": end offset", p.Next, p.Last)
		}
	}
}

func TestReclaimForgetsPartsWithoutWantedRecords(t *testing.T) {
	empty := journaltest.PartOf(format.InLog, 2, 3, 3)
	empty.Base = empty.Next
	for start, want := range []string{"log 1-2, log 4-5", "log 1-2, log 4-5", "log 4-5", "log 4-5", "log 4-5", "log 4-5"} {
		s := Stream{Checkpoint: CheckpointInfo{Index: 4}, Start: core.Offset(start), Parts: []format.Part{journaltest.PartOf(format.InLog, 1, 1, 2), empty, journaltest.PartOf(format.InLog, 3, 4, 5)}}
		s.dropReclaimed()
		journaltest.Expect(t, fmt.Sprint("start ", start), journaltest.PartsText(s.Parts), want)
	}
}

// Only the damaged log can repeat an index without a truncation.
func TestRepeatedIndexReplacesTheEarlierEntries(t *testing.T) {
	for _, index := range []core.Index{2, 3} {
		s, e := Stream{Last: 3, Parts: []format.Part{journaltest.PartOf(format.InLog, 1, 1, 3)}}, journaltest.EntriesAt(index)[0]
		h := format.EntryHeader(1, &e, 0)
		s.AddEntry(&h, e.Data, format.Location{Kind: format.InLog, File: 1, Pos: 400})
		journaltest.Expect(t, "parts", fmt.Sprint(journaltest.PartsText(s.Parts), "; ", s.Parts[0].Next, s.Last, s.Version > 0),
			fmt.Sprintf("log 1-%d, log %d-%[2]d; %[1]d %[2]d true", index-1, index))
	}
}

func TestRetentionDeletesWholePartsBelowTheCheckpoint(t *testing.T) {
	parts := []format.Part{journaltest.WithTimes(journaltest.PartOf(format.InSegment, 1, 1, 2), 0, 0), journaltest.PartOf(format.InSegment, 2, 3, 4), journaltest.WithTimes(journaltest.PartOf(format.InSegment, 3, 5, 6), 10, 50),
		journaltest.WithTimes(journaltest.PartOf(format.InSegment, 4, 7, 8), 20, 20), journaltest.WithFlags(journaltest.WithTimes(journaltest.PartOf(format.InSegment, 5, 9, 10), 0, 0), format.PartOpen)}
	for _, c := range []struct {
		keep       *core.Keep
		now        core.Stamp
		checkpoint core.Index
		start      core.Offset
		want       core.Offset
	}{
		{nil, 1000, 10, 1, 1},
		{&core.Keep{}, 1000, 10, 0, 0},
		{&core.Keep{MsMax: 100}, 100, 10, 0, 0},
		{&core.Keep{MsMax: 100}, 101, 10, 0, 2},
		{&core.Keep{MsMax: 100}, 150, 10, 0, 2},
		{&core.Keep{MsMax: 100}, 150, 10, 5, 5},
		{&core.Keep{MsMax: 100}, 150, 10, 6, 8},
		{&core.Keep{MsMax: 100}, 151, 10, 0, 8},
		{&core.Keep{MsMax: 100}, 151, 8, 0, 8},
		{&core.Keep{MsMax: 100}, 151, 7, 0, 6},
		{&core.Keep{BytesMax: 801}, 1000, 10, 0, 0},
		{&core.Keep{BytesMax: 800}, 1000, 10, 0, 2},
		{&core.Keep{BytesMax: 401}, 1000, 10, 0, 4},
		{&core.Keep{BytesMax: 1}, 1000, 10, 0, 8},
	} {
		s := Stream{Retention: c.keep, Parts: parts, Checkpoint: CheckpointInfo{Index: c.checkpoint}, Start: c.start}
		start, _ := s.RetentionStart(core.Now{Wall: c.now})
		journaltest.Expect(t, fmt.Sprintf("%+v with %+v", c, c.keep), start, c.want)
	}
	s := Stream{Retention: &core.Keep{MsMax: 100}, Parts: []format.Part{journaltest.WithTimes(journaltest.PartOf(format.InLog, 1, 1, 2), 0, 0), journaltest.WithTimes(journaltest.PartOf(format.InLog, 1, 3, 4), 0, 0)}, Checkpoint: CheckpointInfo{Index: 4}}
	s.Parts[1].MaxTime = -1
	start, _ := s.RetentionStart(core.Now{Wall: 1000})
	journaltest.Expect(t, "part without timestamps at the end", start, 2)
}

func TestSegmentIsRewrittenIfLessThanHalfIsWanted(t *testing.T) {
	type ranges = []core.OffsetRange
	for i, c := range []struct {
		reclaim *core.Reclaim
		held    core.Offset
		want    bool
	}{
		{nil, 0, false},
		{&core.Reclaim{Below: 19}, 0, false},
		{&core.Reclaim{Below: 20}, 0, true},
		{&core.Reclaim{Below: 30, Keep: ranges{{From: 0, To: 3}, {From: 8, To: 11}, {From: 18, To: 22}, {From: 25, To: 26}}}, 0, true},
		{&core.Reclaim{Below: 30, Keep: ranges{{From: 0, To: 3}, {From: 8, To: 12}, {From: 18, To: 22}, {From: 25, To: 26}}}, 0, false},
		{&core.Reclaim{Below: 30, Keep: ranges{{From: 12, To: 13}}}, 4, false},
		{&core.Reclaim{Below: 30, Keep: ranges{{From: 12, To: 13}}}, 5, true},
	} {
		p := journaltest.PartOf(format.InSegment, 1, 11, 20)
		p.LiveOffsets = c.held
		journaltest.Expect(t, fmt.Sprint("case ", i), (&Liveness{Reclaim: c.reclaim}).MostlyDead(&p), c.want)
	}
}
