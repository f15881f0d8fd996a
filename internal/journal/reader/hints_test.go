package reader

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"unsafe"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
)

func TestResumePointsAreUsedOnceAndOnlyWithinTheirPart(t *testing.T) {
	var h hints
	for i := range int64(resumePointsMax + 1) {
		h.saveResumePoint(indexPoint{pos: 100 * i, index: core.Index(i), base: core.Offset(10 * i)})
	}
	for i, c := range []struct {
		p    format.Part
		l    core.Load
		want string
	}{
		{format.Part{End: 9000, Last: 90}, core.Load{ByIndex: true, Index: 0}, "0 false"},
		{format.Part{Pos: 101, End: 9000, Last: 90}, core.Load{From: 10}, "0 false"},
		{format.Part{End: 100, Last: 90}, core.Load{From: 10}, "0 false"},
		{format.Part{End: 9000, Last: 0}, core.Load{From: 10}, "0 false"},
		{format.Part{End: 9000, Last: 90}, core.Load{From: 11, Index: 1}, "0 false"},
		{format.Part{Pos: 100, End: 101, Last: 1}, core.Load{From: 10}, "100 true"},
		{format.Part{Pos: 100, End: 101, Last: 1}, core.Load{From: 10}, "0 false"},
		{format.Part{End: 9000, Last: 90}, core.Load{ByIndex: true, Index: 3, From: 20}, "300 true"},
	} {
		journaltest.Expect(t, fmt.Sprint("load ", i), fmt.Sprint(h.takeResumePoint(&c.p, &c.l, c.l.From)), c.want)
	}
}

func TestBorrowedMemoryHasTheSmallestSufficientSize(t *testing.T) {
	rd := &Reader{}
	for _, c := range []struct {
		sizes []int64
		want  string // buffers, and the rest of the last one
	}{
		{[]int64{128 << 10}, "1 0"},
		{[]int64{128<<10 + 1}, "1 131071"},
		{[]int64{1, 128<<10 - 1}, "1 0"},
		{[]int64{1, 128 << 10}, "2 0"},
		{[]int64{ReadBytesMax}, "1 0"},
		{[]int64{ReadBytesMax + 1}, "0 0"},
	} {
		r := cursor{rd: rd, borrowed: &core.Lent{}}
		for _, n := range c.sizes {
			journaltest.Expect(t, "size", cap(r.memory(n)), n)
		}
		journaltest.Expect(t, fmt.Sprint(c.sizes), fmt.Sprint(len(r.borrowed.Back), len(r.unused)), c.want)
	}

	seen := map[*byte]bool{}
	for range 40 { // a pool may drop what it gets
		r := cursor{rd: rd, borrowed: &core.Lent{}}
		seen[unsafe.SliceData(r.memory(1))] = true
		r.borrowed.Free()
	}
	journaltest.Expect(t, "buffers are reused", len(seen) < 40, true)

	for _, c := range [][3]int{{100, 20_000, 100}, {100, 5000, 51}, {1000, 1 << 20, reservedEntriesMax}} {
		r, p := cursor{bytesMax: c[1] + 500, bytes: 500}, journaltest.PartOf(format.InLog, 1, 101, core.Index(100+c[0]))
		r.reserveEntries(nil, &p)
		journaltest.Expect(t, fmt.Sprint("room for entries in ", c), cap(r.entries), cap(slices.Grow([]core.Entry(nil), c[2])))
	}
}

// Every search in a large segment updates its index, so the cost must not depend on what is already indexed.
func TestIndexAllocatesOnlyForTheBytesThatItReads(t *testing.T) {
	const slack = 128 << 10 // for the marks, and for other goroutines
	rd, builder := segmentReader(t, vfs.NewMemFS(), "d")
	p := appendTo(t, builder, journaltest.SizedEntry(1, 2*ReadBytesMax, 1))
	h := rd.files.Pin(format.InSegment, 1)
	for _, c := range []struct {
		name             string
		appended, buffer int
	}{
		{"new index", 0, ReadBytesMax},
		{"complete index", 0, 0},
		{"small append", 200, 200},
		{"large append", ReadBytesMax / 4, ReadBytesMax / 4},
	} {
		if c.appended > 0 {
			p = appendTo(t, builder, journaltest.SizedEntry(p.Last+1, c.appended, 1))
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := rd.sparseIndex(h, &p, 1)
		runtime.ReadMemStats(&after)
		journaltest.ExpectError(t, c.name, err, "")
		journaltest.Expect(t, c.name+": end of the index", hintsOf(h).indexed, p.End)
		if got := after.TotalAlloc - before.TotalAlloc; got > uint64(c.buffer+slack) {
			t.Errorf("%s: allocated %d bytes, want about %d", c.name, got, c.buffer)
		}
	}
}
