package journal

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/varint"
)

// partOf returns a part whose entries have 100 bytes and one offset each, and no timestamps.
func partOf(kind placeKind, file uint64, first, last core.Index) part {
	return part{kind: kind, file: file, pos: 100 * int64(first), end: 100 * int64(last+1), first: first, last: last,
		base: core.Offset(first - 1), next: core.Offset(last), stamp: -1, oldest: -1}
}

func (p part) with(flags uint8) part { p.flags |= flags; return p }

func (p part) between(oldest, newest core.Stamp) part { p.oldest, p.stamp = oldest, newest; return p }

func TestEntryJoinsThePreviousPartIfItIsClose(t *testing.T) {
	const separate = 255
	log, segment := partOf(inLog, 1, 1, 4).between(0, 0), partOf(inSegment, 1, 1, 4).between(0, 0) // bytes 100 to 500
	for name, c := range map[string]struct {
		p     part
		at    place
		index core.Index
		size  int
		stamp core.Stamp
		fill  uint8
		flags uint8
	}{
		"adjacent":                {log, place{inLog, 1, 500}, 5, 200, 0, 0, 0},
		"half its size away":      {log, place{inLog, 1, 700}, 5, 200, 0, 0, partMixed},
		"further away":            {log, place{inLog, 1, 701}, 5, 200, 0, 0, separate},
		"overlapping":             {log, place{inLog, 1, 499}, 5, 200, 0, 0, separate},
		"largest part":            {log, place{inLog, 1, 500}, 5, joinBytesMax - 400, 0, 0, 0},
		"too large":               {log, place{inLog, 1, 500}, 5, joinBytesMax - 399, 0, 0, separate},
		"skipped index":           {log, place{inLog, 1, 500}, 6, 200, 0, 0, partGaps},
		"repeated index":          {log, place{inLog, 1, 500}, 4, 200, 0, 0, separate},
		"another file":            {log, place{inLog, 2, 500}, 5, 200, 0, 0, separate},
		"another kind":            {log, place{inPack, 1, 500}, 5, 200, 0, 0, separate},
		"after a truncation":      {log.with(partCut), place{inLog, 1, 500}, 5, 200, 0, 0, separate},
		"fill":                    {log.with(partFill), place{inLog, 1, 500}, 5, 200, 0, FlagFill, partFill},
		"after a fill":            {log.with(partFill), place{inLog, 1, 500}, 5, 200, 0, 0, separate},
		"within the segment age":  {log, place{inLog, 1, 500}, 5, 200, 40_000, 0, 0},
		"after the segment age":   {log, place{inLog, 1, 500}, 5, 200, 40_001, 0, separate},
		"segment, large and late": {segment, place{inSegment, 1, 500}, 5, joinBytesMax, 40_001, 0, 0},
		"segment, not adjacent":   {segment, place{inSegment, 1, 501}, 5, 200, 0, 0, separate},
	} {
		e, ps := sizedEntry(c.index, c.size, c.stamp), []part{c.p}
		h := entryHead(1, &e, c.fill)
		appendPart(&ps, &h, e.Data, c.at, &core.Keep{SegmentMs: 40_000})
		if len(ps) == 2 {
			ps[0].flags = separate
		} else {
			expect(t, name+": oldest timestamp", ps[0].oldest, 0)
		}
		expect(t, name, ps[0].flags, c.flags)
	}
}

func TestNotesDropExactlyTheUnneededParts(t *testing.T) {
	reclaim := func(below core.Offset, keep ...core.OffsetRange) []byte {
		return varint.Of(func(e *varint.Encoder) { e.Reclaim(&core.Reclaim{Below: below, Keep: keep}) })
	}
	replace := func(files []uint64, ps ...part) []byte {
		return varint.Of(func(e *varint.Encoder) {
			e.Uint(uint64(len(files)))
			for _, n := range files {
				e.Uint(n)
			}
			putParts(e, ps)
		})
	}
	starting := func(i core.Index, start core.Offset) []byte {
		return varint.EncodeCheckpoint(&core.Checkpoint{Index: i, Start: start})
	}
	const all = "pack 1-2, segment 3-4, log 5-6, segment 7-8 open"
	for name, c := range map[string]struct {
		h          Head
		data       []byte
		left, gone string
		last       core.Index
		cleaned    core.Index
	}{
		"trim inside a part":    {Head{Kind: NoteTrim, Base: 1}, nil, all, "", 8, 6},
		"trim of a part":        {Head{Kind: NoteTrim, Base: 2}, nil, "segment 3-4, log 5-6, segment 7-8 open", "pack 1-2", 8, 6},
		"trim of all":           {Head{Kind: NoteTrim, Base: 8}, nil, "segment 7-8 open", "pack 1-2, segment 3-4, log 5-6", 8, 6},
		"older checkpoint":      {Head{Kind: NoteCheckpoint}, starting(5, 8), all, "", 8, 6},
		"same checkpoint":       {Head{Kind: NoteCheckpoint}, starting(6, 4), "log 5-6, segment 7-8 open", "pack 1-2, segment 3-4", 8, 6},
		"later checkpoint":      {Head{Kind: NoteCheckpoint}, starting(9, 9), "segment 7-8 open", "pack 1-2, segment 3-4, log 5-6", 9, 6},
		"reclaim of all":        {Head{Kind: NoteReclaim}, reclaim(8), "segment 3-4, segment 7-8 open", "", 8, 6},
		"older reclaim":         {Head{Kind: NoteReclaim}, reclaim(1), all, "", 8, 6},
		"same reclaim":          {Head{Kind: NoteReclaim}, reclaim(2), "segment 3-4, log 5-6, segment 7-8 open", "", 8, 6},
		"reclaim at the edges":  {Head{Kind: NoteReclaim}, reclaim(6, core.OffsetRange{From: 1, To: 4}), all, "", 8, 6},
		"reclaim between":       {Head{Kind: NoteReclaim}, reclaim(6, core.OffsetRange{From: 2, To: 3}), "segment 3-4, segment 7-8 open", "", 8, 6},
		"cut inside a part":     {Head{Kind: NoteCut, Index: 8, Base: 7}, nil, "pack 1-2, segment 3-4, log 5-6, segment 7-7", "", 7, 6},
		"cut between parts":     {Head{Kind: NoteCut, Index: 5, Base: -1}, nil, "pack 1-2, segment 3-4", "log 5-6, segment 7-8 open", 4, 4},
		"cut after the end":     {Head{Kind: NoteCut, Index: 10, Base: -1}, nil, all, "", 8, 6},
		"install":               {Head{Kind: NoteInstall}, starting(7, 0), "pack 5-7", all + ", pack 8-9", 7, 0},
		"install above":         {Head{Kind: NoteInstallTop, Index: 3, Base: 3}, starting(9, 0), "pack 1-2, segment 3-3, pack 5-7, pack 8-9", "log 5-6, segment 7-8 open", 9, 3},
		"unfill":                {Head{Kind: NoteUnfill}, nil, all, "pack 5-7, pack 8-9", 8, 6},
		"remove":                {Head{Kind: NoteRemove}, nil, "", all + ", pack 5-7, pack 8-9", 0, 0},
		"compacted":             {Head{Kind: NoteCleaned, Index: 7}, nil, all, "", 8, 7},
		"rewritten":             {Head{Kind: NoteParts}, replace([]uint64{1}, partOf(inSegment, 9, 4, 4)), "pack 1-2, segment 4-4, log 5-6, segment 7-8 open", "segment 3-4", 8, 6},
		"rewritten but deleted": {Head{Kind: NoteParts}, replace([]uint64{5}, partOf(inSegment, 9, 4, 4)), all, "segment 4-4", 8, 6},
		"rewritten but cut":     {Head{Kind: NoteParts}, replace([]uint64{1, 5}, partOf(inSegment, 9, 5, 6)), "pack 1-2, log 5-6, segment 7-8 open", "segment 3-4, segment 5-6", 8, 6},
	} {
		s := stream{last: 8, hasCP: true, cp: point{Index: 6}, cleaned: 6, reclaim: &core.Reclaim{Below: 2, Keep: []core.OffsetRange{{To: 1}}},
			parts: []part{partOf(inPack, 1, 1, 2), partOf(inSegment, 1, 3, 4), partOf(inLog, 1, 5, 6), partOf(inSegment, 2, 7, 8).with(partOpen)},
			fill:  []part{partOf(inPack, 2, 5, 7), partOf(inPack, 3, 8, 9)}}
		var gone []part
		expectError(t, name, s.note(&c.h, c.data, place{}, func(ps []part) { gone = append(gone, ps...) }), "")
		expect(t, name, partsText(s.parts), c.left)
		expect(t, name+": dropped parts", partsText(gone), c.gone)
		expect(t, name+": last and compacted index", fmt.Sprint(s.last, s.cleaned), fmt.Sprint(c.last, c.cleaned))
		if c.left != all && s.ver == 0 {
			t.Errorf("%s: running loads cannot notice the change", name)
		}
		for _, p := range s.parts {
			expect(t, name+": end offset", p.next, p.last)
		}
	}
}

func TestReclaimForgetsPartsWithoutWantedRecords(t *testing.T) {
	empty := partOf(inLog, 2, 3, 3)
	empty.base = empty.next
	for start, want := range []string{"log 1-2, log 4-5", "log 1-2, log 4-5", "log 4-5", "log 4-5", "log 4-5", "log 4-5"} {
		s := stream{cp: point{Index: 4}, start: core.Offset(start), parts: []part{partOf(inLog, 1, 1, 2), empty, partOf(inLog, 3, 4, 5)}}
		s.reap()
		expect(t, fmt.Sprint("start ", start), partsText(s.parts), want)
	}
}

// Only the damaged log can repeat an index without a truncation.
func TestRepeatedIndexReplacesTheEarlierEntries(t *testing.T) {
	for _, index := range []core.Index{2, 3} {
		s, e := stream{last: 3, parts: []part{partOf(inLog, 1, 1, 3)}}, entriesAt(index)[0]
		h := entryHead(1, &e, 0)
		s.entered(&h, e.Data, place{inLog, 1, 400})
		expect(t, "parts", fmt.Sprint(partsText(s.parts), "; ", s.parts[0].next, s.last, s.ver > 0),
			fmt.Sprintf("log 1-%d, log %d-%[2]d; %[1]d %[2]d true", index-1, index))
	}
}

func TestLateNotesOfTheCleanerDoNotReviveARemovedStream(t *testing.T) {
	f := newFixture(t)
	f.append(1, unsynced, 200)
	f.write(core.Write{Stream: 1, Remove: true})
	f.ok(f.j.noteStart(1, 1))
	f.verify()
	_, _, err := f.j.FindStamp(1, 0)
	expectError(t, "FindStamp", err, "not found")
}

func TestRetentionDeletesWholePartsBelowTheCheckpoint(t *testing.T) {
	parts := []part{partOf(inSegment, 1, 1, 2).between(0, 0), partOf(inSegment, 2, 3, 4), partOf(inSegment, 3, 5, 6).between(10, 50),
		partOf(inSegment, 4, 7, 8).between(20, 20), partOf(inSegment, 5, 9, 10).between(0, 0).with(partOpen)}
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
		s := stream{keep: c.keep, parts: parts, cp: point{Index: c.checkpoint}, start: c.start}
		start, _ := s.expired(core.Now{Wall: c.now})
		expect(t, fmt.Sprintf("%+v with %+v", c, c.keep), start, c.want)
	}
	s := stream{keep: &core.Keep{MsMax: 100}, parts: []part{partOf(inLog, 1, 1, 2).between(0, 0), partOf(inLog, 1, 3, 4).between(0, 0)}, cp: point{Index: 4}}
	s.parts[1].stamp = -1
	start, _ := s.expired(core.Now{Wall: 1000})
	expect(t, "part without timestamps at the end", start, 2)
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
		p := partOf(inSegment, 1, 11, 20)
		p.held = c.held
		expect(t, fmt.Sprint("case ", i), (&keeper{reclaim: c.reclaim}).mostlyDead(&p), c.want)
	}
}

func TestSizesFollowTheParts(t *testing.T) {
	f := newFixture(t, func(o *Options) { o.ReserveBytes, o.SegmentBytes = 1000, 800 })
	f.append(2, unsynced, 200, 200, 200, 200, 400, 400, 300)
	f.append(4, synced, 200)
	f.write(core.Write{Stream: 2, Fill: true, Entries: entriesAt(1)}, core.Write{Stream: 1, Fill: true, Entries: entriesAt(1, 2)},
		core.Write{Stream: 3, State: &core.HardState{}})
	first, second := core.StreamUsage{Stream: 1, Fetched: 400}, core.StreamUsage{Stream: 2, Bytes: 1900, Fetched: 200}
	for id, want := range map[core.StreamID][]core.StreamUsage{0: {first, second, {Stream: 4, Bytes: 200}}, 2: {second}, 3: nil, 9: nil} {
		expect(t, fmt.Sprint("usage of ", id), f.j.Usage(id), core.DiskUsage{Reserved: 1500, Streams: want})
	}
	expect(t, "bytes", fmt.Sprint(f.j.Bytes(2), f.j.Bytes(9), f.j.Damage(9)), "1900 0")
	for from, want := range []string{"1900 1900", "1700 1100", "1500 1100", "1300 1100", "1100 1100", "700 300", "300 300", "0 0", "0 0"} {
		expect(t, fmt.Sprint("bytes from ", from), fmt.Sprint(f.j.BytesFrom(2, core.Offset(from))), want)
	}
	expect(t, "bytes of an unknown stream", fmt.Sprint(f.j.BytesFrom(9, 0)), "0 0")
}

func TestUndecodableBatchCountsAsDamageUntilItIsDeleted(t *testing.T) {
	f := newFixture(t)
	f.append(1, synced, 200, 200, 200, 200)
	cause := fmt.Errorf("cause")
	expect(t, "unknown stream", f.j.MarkUndecodable(9, 0, cause), false)
	for _, c := range []struct {
		at    core.Offset
		known bool
	}{{0, false}, {0, true}, {2, false}, {1, false}, {2, true}} {
		expect(t, fmt.Sprint("offset ", c.at), f.j.MarkUndecodable(1, c.at, cause), c.known)
	}
	f.write(core.Write{Stream: 1, Road: synced, Trim: 2})
	expect(t, "damage", fmt.Sprint(f.j.Stats().Damaged, " ", f.j.Damage(1)), "1 the record batch at offset 2 cannot be decoded: cause")
	f.write(core.Write{Stream: 1, Road: synced, Trim: 3})
	expect(t, "damage after the trim", fmt.Sprint(f.j.Stats().Damaged, f.j.Damage(1)), "0")
}
