package journal

import (
	"fmt"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"unsafe"

	"trine/internal/core"
	"trine/internal/core/record"
)

func TestResumePointsAreUsedOnceAndOnlyWithinTheirPart(t *testing.T) {
	var h handle
	for i := range int64(resumePointsMax + 1) {
		h.saveResumePoint(mark{pos: 100 * i, index: core.Index(i), base: core.Offset(10 * i)})
	}
	for i, c := range []struct {
		p    part
		l    core.Load
		want string
	}{
		{part{end: 9000, last: 90}, core.Load{ByIndex: true, Index: 0}, "0 false"},
		{part{pos: 101, end: 9000, last: 90}, core.Load{From: 10}, "0 false"},
		{part{end: 100, last: 90}, core.Load{From: 10}, "0 false"},
		{part{end: 9000, last: 0}, core.Load{From: 10}, "0 false"},
		{part{end: 9000, last: 90}, core.Load{From: 11, Index: 1}, "0 false"},
		{part{pos: 100, end: 101, last: 1}, core.Load{From: 10}, "100 true"},
		{part{pos: 100, end: 101, last: 1}, core.Load{From: 10}, "0 false"},
		{part{end: 9000, last: 90}, core.Load{ByIndex: true, Index: 3, From: 20}, "300 true"},
	} {
		expect(t, fmt.Sprint("load ", i), fmt.Sprint(h.takeResumePoint(&c.p, &c.l, c.l.From)), c.want)
	}
}

func TestClientsVerifyEachBatchOfASegmentOncePerRound(t *testing.T) {
	readable := func(f *fixture, from core.Offset) bool {
		got, _, _ := f.load(core.Load{From: from, Lent: &core.Lent{}})
		return len(got) > 0
	}
	corruptAll := func(f *fixture) {
		for _, p := range f.j.streams[1].parts {
			for pos := p.pos + 150; pos < p.end; pos += 200 {
				f.corrupt(f.j.partName(&p), pos)
			}
		}
	}
	f := segmentOf(t, 200, 200, 200, 200)
	f.append(1, synced, 200)
	f.clean(0)
	readable(f, 0) // also verifies the next batch
	readable(f, 1)
	readable(f, 4)
	f.load(core.Load{BytesMax: 1000})
	corruptAll(f)
	for from, want := range []bool{true, true, true, false, false, false} {
		expect(t, fmt.Sprint("offset ", from), readable(f, core.Offset(from)), want)
	}
	f.clean(soundMs - 1)
	expect(t, "before the next round", readable(f, 0), true)
	f.j.roundAt = 0
	f.clean(1)
	expect(t, "in the next round", readable(f, 0), false)

	f = segmentOf(t, 200, 200, 200, 200)
	f.load(core.Load{BytesMax: 500})
	readable(f, 2)
	corruptAll(f)
	expect(t, "a batch that no client has read", readable(f, 0), false)
}

func TestBorrowedMemoryHasTheSmallestSufficientSize(t *testing.T) {
	j := &Journal{}
	for _, c := range []struct {
		sizes []int64
		want  string // buffers, and the rest of the last one
	}{
		{[]int64{128 << 10}, "1 0"},
		{[]int64{128<<10 + 1}, "1 131071"},
		{[]int64{1, 128<<10 - 1}, "1 0"},
		{[]int64{1, 128 << 10}, "2 0"},
		{[]int64{readBytesMax}, "1 0"},
		{[]int64{readBytesMax + 1}, "0 0"},
	} {
		r := reader{j: j, lent: &core.Lent{}}
		for _, n := range c.sizes {
			expect(t, "size", cap(r.memory(n)), n)
		}
		expect(t, fmt.Sprint(c.sizes), fmt.Sprint(len(r.lent.Back), len(r.unused)), c.want)
	}

	seen := map[*byte]bool{}
	for range 40 { // a pool may drop what it gets
		r := reader{j: j, lent: &core.Lent{}}
		seen[unsafe.SliceData(r.memory(1))] = true
		r.lent.Free()
	}
	expect(t, "buffers are reused", len(seen) < 40, true)

	for _, c := range [][3]int{{100, 20_000, 100}, {100, 5000, 51}, {1000, 1 << 20, expectMax}} {
		r, p := reader{bytesMax: c[1] + 500, bytes: 500}, partOf(inLog, 1, 101, core.Index(100+c[0]))
		r.expect(nil, &p)
		expect(t, fmt.Sprint("room for entries in ", c), cap(r.es), cap(slices.Grow([]core.Entry(nil), c[2])))
	}
}

// Every search in a large segment updates its index, so the cost must not depend on what is already indexed.
func TestIndexAllocatesOnlyForTheBytesThatItReads(t *testing.T) {
	const slack = 128 << 10 // for the marks, and for other goroutines
	f := segmentOf(t, 2*readBytesMax)
	h, _, err := f.j.use(inSegment, 1)
	f.ok(err)
	for _, c := range []struct {
		name             string
		appended, buffer int
	}{
		{"new index", 0, readBytesMax},
		{"complete index", 0, 0},
		{"small append", 200, 200},
		{"large append", readBytesMax / 4, readBytesMax / 4},
	} {
		if c.appended > 0 {
			f.append(1, unsynced, c.appended)
		}
		expect(t, "parts", len(f.j.streams[1].parts), 1)
		p := &f.j.streams[1].parts[0]
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := f.j.index(h, p, 1)
		runtime.ReadMemStats(&after)
		f.ok(err)
		expect(t, c.name+": end of the index", h.indexed, p.end)
		if got := after.TotalAlloc - before.TotalAlloc; got > uint64(c.buffer+slack) {
			t.Errorf("%s: allocated %d bytes, want about %d", c.name, got, c.buffer)
		}
	}
}

func TestNearbyRecordsAreReadTogether(t *testing.T) {
	f := segmentOf(t, 100_000, 200)
	f.append(1, synced, 200)
	file := f.read(firstSegment)
	at := func(o core.Offset, pos int64, length uint32) core.StoredRecord {
		r := core.StoredRecord{Offset: o, Position: pos, Length: length}
		r.Checksum = record.Checksum(file[min(pos, int64(len(file))):min(r.End(), int64(len(file)))])
		return r
	}
	type records = []core.StoredRecord
	const end = segmentHead + 100_200
	for name, c := range map[string]struct {
		wanted records
		found  int
		reads  []int
	}{
		"adjacent":         {records{at(0, segmentHead, 10), at(1, segmentHead+10, 20)}, 2, []int{30}},
		"largest gap":      {records{at(0, 100, 10), at(1, 110+recordGapMax, 10)}, 2, []int{20 + recordGapMax}},
		"larger gap":       {records{at(0, 100, 10), at(1, 111+recordGapMax, 10)}, 2, []int{10, 10}},
		"overlap":          {records{at(0, 100, 10), at(1, 109, 10)}, 2, []int{10, 10}},
		"largest run":      {records{at(0, 100, 10), at(1, 110, recordRunMax-10)}, 2, []int{recordRunMax}},
		"larger run":       {records{at(0, 100, 10), at(1, 110, recordRunMax-9)}, 2, []int{10, recordRunMax - 9}},
		"before the part":  {records{at(0, segmentHead-1, 10), at(1, end-10, 10)}, 1, []int{10}},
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
