package journal

import (
	"fmt"
	"syscall"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/reader"
)

func TestClientsVerifyEachBatchOfASegmentOncePerRound(t *testing.T) {
	readable := func(f *fixture, from core.Offset) bool {
		got, _, _ := f.load(core.Load{From: from, Lent: &core.Lent{}})
		return len(got) > 0
	}
	corruptAll := func(f *fixture) {
		for _, p := range f.j.index.GetLocked(1).Parts {
			for pos := p.Pos + 150; pos < p.End; pos += 200 {
				f.corrupt(f.j.files.PartName(&p), pos)
			}
		}
	}
	f := segmentOf(t, 200, 200, 200, 200)
	f.append(1, journaltest.Synced, 200)
	f.clean(0)
	readable(f, 0) // also verifies the next batch
	readable(f, 1)
	readable(f, 4)
	f.load(core.Load{BytesMax: 1000})
	corruptAll(f)
	for from, want := range []bool{true, true, true, false, false, false} {
		expect(t, fmt.Sprint("offset ", from), readable(f, core.Offset(from)), want)
	}
	f.clean(reader.VerifiedMs - 1)
	expect(t, "before the next round", readable(f, 0), true)
	f.configureCleaner(func(*Options) {}) // a new cleaner begins a round at once
	f.clean(1)
	expect(t, "in the next round", readable(f, 0), false)

	f = segmentOf(t, 200, 200, 200, 200)
	f.load(core.Load{BytesMax: 500})
	readable(f, 2)
	corruptAll(f)
	expect(t, "a batch that no client has read", readable(f, 0), false)
}

func TestNearbyRecordsAreReadTogether(t *testing.T) {
	f := segmentOf(t, 100_000, 200)
	f.append(1, journaltest.Synced, 200)
	file := f.read(firstSegment)
	at := func(o core.Offset, pos int64, length uint32) core.StoredRecord {
		r := core.StoredRecord{Offset: o, Position: pos, Length: length}
		r.Checksum = record.Checksum(file[min(pos, int64(len(file))):min(r.End(), int64(len(file)))])
		return r
	}
	type records = []core.StoredRecord
	const end = format.FileHeaderBytes + 100_200
	for name, c := range map[string]struct {
		wanted records
		found  int
		reads  []int
	}{
		"adjacent":         {records{at(0, format.FileHeaderBytes, 10), at(1, format.FileHeaderBytes+10, 20)}, 2, []int{30}},
		"largest gap":      {records{at(0, 100, 10), at(1, 110+reader.RecordGapMax, 10)}, 2, []int{20 + reader.RecordGapMax}},
		"larger gap":       {records{at(0, 100, 10), at(1, 111+reader.RecordGapMax, 10)}, 2, []int{10, 10}},
		"overlap":          {records{at(0, 100, 10), at(1, 109, 10)}, 2, []int{10, 10}},
		"largest run":      {records{at(0, 100, 10), at(1, 110, reader.RecordRunMax-10)}, 2, []int{reader.RecordRunMax}},
		"larger run":       {records{at(0, 100, 10), at(1, 110, reader.RecordRunMax-9)}, 2, []int{10, reader.RecordRunMax - 9}},
		"before the part":  {records{at(0, format.FileHeaderBytes-1, 10), at(1, end-10, 10)}, 1, []int{10}},
		"after the part":   {records{at(0, 100, 10), at(1, end-10, 11)}, 1, []int{10}},
		"in the next part": {records{at(1, 100, 10), at(2, 110, 10), at(3, 120, 10)}, 1, []int{10}},
		"before the start": {records{at(-1, 100, 10)}, 0, nil},
	} {
		f.Log(name)
		f.expectLoad(core.Load{Records: c.wanted}, make([]int, c.found), c.reads)
	}
	f.checkReleased()
	f.fs.failCall(0, syscall.EIO)
	f.expectLoad(core.Load{Records: records{at(0, 100, 10), at(1, 9000, 10)}}, "[]", "[10]")
	f.write(core.Write{Stream: 1, Remove: true})
	for _, id := range []core.StreamID{1, 2} {
		expect(t, "records of a missing stream", fmt.Sprint(f.j.Load(core.Load{Stream: id, Records: records{at(0, 100, 10)}})), "[] <nil>")
	}
}
