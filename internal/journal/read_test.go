package journal

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/reader"
	"trine/internal/journal/wal"
)

// load returns the indexes that a load of stream 1 returns, and the sizes of its reads from segments.
func (f *fixture) load(l core.Load) (indexes []core.Index, reads []int, err error) {
	l.Stream = 1
	calls := f.fs.trace(func() {
		var es []core.Entry
		es, err = f.j.Load(l)
		indexes = indexesOf(es)
	}, "read seg")
	return indexes, sizesOf(calls), err
}

func (f *fixture) expectLoad(l core.Load, indexes, reads any) {
	f.Helper()
	got, sizes, err := f.load(l)
	f.ok(err)
	expect(f, fmt.Sprintf("%+v", l), got, indexes)
	if reads != nil {
		expect(f, fmt.Sprintf("reads of %+v", l), sizes, reads)
	}
}

// segmentOf returns a journal with frames of the given sizes in one segment.
func segmentOf(t *testing.T, sizes ...int) *fixture {
	f := newFixture(t, largeFiles)
	f.write(f.appending(1, journaltest.Unsynced, sizes...))
	return f
}

func TestLoadReturnsWhatFitsAndReadsLittleMore(t *testing.T) {
	const cost = core.EntryOverhead - format.HeaderBytes // of an entry, beyond its frame
	f := segmentOf(t, 200, 300, 400)
	f.expectLoad(core.Load{BytesMax: 500 + 2*cost}, "[1 2]", "[900]")
	f.expectLoad(core.Load{From: 2}, "[3]", "[400]")
	f.expectLoad(core.Load{BytesMax: 499 + 2*cost}, "[1]", "[900]")
	f.expectLoad(core.Load{From: 3}, "[]", "[]")
	f.expectLoad(core.Load{ByIndex: true, Index: 4}, "[]", "[]")

	f = segmentOf(t, 200, 100_000, 100_000, reader.ReadBytesMax)
	f.expectLoad(core.Load{}, "[1]", []int{reader.ReadBytesMin})
	f.expectLoad(core.Load{ByIndex: true, Index: 1, BytesMax: 100_199 + 2*cost}, "[1]", nil)
	f.expectLoad(core.Load{BytesMax: 100_200 + 2*cost}, "[1 2]", []int{100_200 + 2*cost + format.HeaderBytes})
	f.expectLoad(core.Load{From: 2, FirstMax: 100_000 - format.HeaderBytes}, "[3]", []int{reader.ReadBytesMin, 100_000, reader.ReadBytesMin})
	f.expectLoad(core.Load{BytesMax: 1 << 30, FirstMax: 1000}, "[1 2 3 4]", []int{reader.ReadBytesMax, reader.ReadBytesMax})
	f.expectLoad(core.Load{BytesMax: 200_200 + reader.ReadBytesMax + 4*cost}, "[1 2 3 4]", nil)
	f.expectLoad(core.Load{BytesMax: 200_199 + reader.ReadBytesMax + 4*cost}, "[1 2 3]", []int{reader.ReadBytesMax})
	if _, _, err := f.load(core.Load{From: 1, FirstMax: 99_999 - format.HeaderBytes}); core.KindOf(err) != core.TooLarge {
		t.Errorf("a load of a larger first entry returns %v", err)
	}
	f.checkReleased()

	f = segmentOf(t, 100_000, 200)
	f.expectLoad(core.Load{From: 1, FirstMax: 1000}, "[2]", []int{reader.IndexSpacing + 1 + format.HeaderBytes, 100_000, 200})
}

func TestFramesAreFoundAcrossTheEndOfARead(t *testing.T) {
	for _, rest := range []int{0, 1, format.HeaderBytes - 1, format.HeaderBytes, format.HeaderBytes + 1, 199, 200} {
		f := segmentOf(t, reader.ReadBytesMin-rest, 200, 200)
		var got []core.Index
		f.ok(f.j.reader.ScanPart(f.j.index.GetLocked(1), &f.j.index.GetLocked(1).Parts[0], func(h *format.Header, _ []byte) bool { got = append(got, h.Index); return true }))
		expect(t, fmt.Sprint("with ", rest, " bytes of the second frame"), got, "[1 2 3]")
	}
}

// indexedSegment has 40 frames of 16 KiB, so the index has every fourth. Entry i has the timestamp 10*i.
func indexedSegment(t *testing.T) *fixture {
	f, w := newFixture(t, largeFiles), core.Write{Stream: 1}
	entry := func(i core.Index, size int) core.Entry {
		return journaltest.RecordsEntry(i, core.Offset(i-1), core.Stamp(10*i), [2]string{"k", strings.Repeat("v", size)})
	}
	size := 10_000 + indexedFrame - format.HeaderBytes - len(entry(1, 10_000).Data)
	for i := range core.Index(40) {
		w.Entries = append(w.Entries, entry(i+1, size))
	}
	f.write(w)
	return f
}

const indexedFrame = reader.IndexSpacing / 4

func TestSearchInASegmentBeginsAtTheLastMarkBeforeItsTarget(t *testing.T) {
	f := indexedSegment(t)
	f.expectLoad(core.Load{From: 1}, "[2]", []int{40 * indexedFrame, reader.IndexSpacing + 1 + format.HeaderBytes})
	for i := core.Index(40); i > 1; i-- {
		for name, search := range map[string]func() (core.Offset, error){
			"index": func() (core.Offset, error) {
				return firstOffset(f.j.Load(core.Load{Stream: 1, ByIndex: true, Index: i}))
			},
			"offset": func() (core.Offset, error) {
				return firstOffset(f.j.Load(core.Load{Stream: 1, From: core.Offset(i - 1)}))
			},
			"time": func() (core.Offset, error) { o, _, err := f.j.FindStamp(1, core.Stamp(10*i)); return o, err },
		} {
			reads := f.fs.trace(func() { expect(t, name, fmt.Sprint(search()), fmt.Sprint(i-1, nil)) })
			expect(t, fmt.Sprint("start of the search for entry ", i, " by ", name), reads[0].pos, format.FileHeaderBytes+(i-1)/4*reader.IndexSpacing)
		}
	}
	f.expectLoad(core.Load{ByStamp: true, Stamp: 10}, "[1]", nil)
	f.expectLoad(core.Load{ByStamp: true, Stamp: 201}, "[21]", nil)
	f.expectLoad(core.Load{ByStamp: true, Stamp: 401}, "[]", "[]")

	f.append(1, journaltest.Unsynced, 200, 200)
	f.expectLoad(core.Load{From: 41}, "[42]", "[400 400]")
	f.checkReleased()
}

func firstOffset(es []core.Entry, err error) (core.Offset, error) {
	if len(es) == 0 {
		return -1, err
	}
	return es[0].Base, err
}

func TestSearchPassesDamageOnlyIfItIsAskedTo(t *testing.T) {
	const sixth = format.FileHeaderBytes + 5*indexedFrame
	for _, pos := range []int64{7, 37, 36, 42} { // the stream, a length within the part and beyond it, and the version
		f := indexedSegment(t)
		if pos == 37 {
			f.overwrite(firstSegment, sixth+pos, []byte{0x40})
		} else {
			f.corrupt(firstSegment, sixth+pos)
		}
		f.expectLoad(core.Load{From: 8}, "[9]", nil)
		f.expectLoad(core.Load{From: 39}, "[40]", nil)
		f.expectLoad(core.Load{ByStamp: true, Stamp: 60, Past: true}, "[7]", nil)
		expect(t, "streams reported as damaged", f.damaged, "[]")
		_, _, err := f.load(core.Load{ByStamp: true, Stamp: 60})
		expectError(t, "search by time", err, damageText(firstSegment, sixth, ""))
	}

	for cause, want := range map[error]string{syscall.ENOENT: "", syscall.EMFILE: "too many open files"} {
		f := indexedSegment(t)
		reopenSegments(f.j)
		f.fs.fail(cause, "open seg")
		for _, l := range []core.Load{{ByStamp: true, Stamp: 60, Past: true}, {From: 8, Past: true}, {Past: true}} {
			got, _, err := f.load(l)
			expectError(t, fmt.Sprintf("%+v", l), err, want)
			expect(t, "entries", got, "[]")
		}
		f.checkReleased()
	}

	f := indexedSegment(t)
	f.fs.fail(syscall.EIO, "read seg")
	_, _, err := f.load(core.Load{From: 20, Past: true})
	expectError(t, "unreadable segment", err, "input/output error")
	f.fs.heal()
	f.expectLoad(core.Load{From: 20}, "[21]", []int{40 * indexedFrame, reader.IndexSpacing + 1 + format.HeaderBytes})
}

func TestDamageIsReportedOnceWithItsPosition(t *testing.T) {
	const second = format.FileHeaderBytes + 200
	frame := func(id core.StreamID, i core.Index) []byte {
		return format.AppendEntry(nil, id, &journaltest.EntriesAt(i)[0], 0)
	}
	for name, c := range map[string]struct {
		harm  func(*fixture)
		pos   int64
		cause string
		past  string
	}{
		"data":           {func(f *fixture) { f.corrupt(firstSegment, second+150) }, second, "batch checksum mismatch", "[1 3 4]"},
		"stream":         {func(f *fixture) { f.corrupt(firstSegment, second+7) }, second, "frame checksum mismatch", "[1 3 4]"},
		"length":         {func(f *fixture) { f.corrupt(firstSegment, second+38) }, second, "invalid frame header", "[1 3 4]"},
		"other stream":   {func(f *fixture) { f.overwrite(firstSegment, second, frame(2, 2)) }, second + 400, "entries after 1 are missing", "[1 4]"},
		"repeated entry": {func(f *fixture) { f.overwrite(firstSegment, second, journaltest.Fields(frame(1, 1), frame(1, 1))) }, second + 400, "entries after 1 are missing", "[1 4]"},
		"end of file":    {func(f *fixture) { truncateTo(t, f.mem, firstSegment, second+100) }, second, "unexpected EOF", "[1 4]"},
	} {
		f := segmentOf(t, 200, 200, 200)
		f.append(1, journaltest.Synced, 200)
		c.harm(f)
		f.expectLoad(core.Load{BytesMax: 1000}, "[1]", nil)
		f.expectLoad(core.Load{BytesMax: 1000, Past: true}, c.past, nil)
		want := damageText(firstSegment, c.pos, c.cause)
		_, _, err := f.load(core.Load{From: 1, Uploaded: true, BytesMax: 1000})
		expectError(t, name+" in an uploaded batch", err, want)
		expect(t, name+": reports", f.damaged, "[]")
		for range 2 {
			_, _, err = f.load(core.Load{From: 1, BytesMax: 1000})
			expectError(t, name, err, want)
		}
		expect(t, name+": reports", fmt.Sprint(f.damaged, f.j.Damage(1)), "[1]"+want)
		f.checkReleased()
	}
}

func TestLoadPastDamageContinuesAfterSeveralLostSegments(t *testing.T) {
	f := newFixture(t, func(o *Options) { o.SegmentBytes, o.FilesMax = 1, 1 })
	f.append(1, journaltest.Unsynced, 200, 200, 200, 200)
	for _, name := range f.files(".seg")[:2] {
		f.ok(f.mem.Remove(name))
	}
	f.expectLoad(core.Load{Past: true}, "[3]", nil)
	f.expectLoad(core.Load{Past: true, ByIndex: true}, "[3]", nil)
}

func TestCorruptFrameInTheLogHarmsOnlyItsOwnStream(t *testing.T) {
	for name, c := range map[string]struct {
		pos  int64 // after the first frame, where one of another stream is
		want string
	}{
		"other stream's data": {150, ""},
		"own stream ID":       {200 + 7, "frame checksum mismatch"},
		"own data":            {200 + 150, "batch checksum mismatch"},
	} {
		f := newFixture(t)
		f.write(f.appending(1, journaltest.Synced, 200), f.appending(2, journaltest.Synced, 200))
		f.append(3, journaltest.Synced, 1000)
		f.write(f.appending(1, journaltest.Synced, 1000), f.appending(2, journaltest.Synced, 200), core.Write{Stream: 1, Road: journaltest.Synced, Entries: journaltest.EntriesAt(3)})
		start := f.j.index.GetLocked(1).Parts[1].Pos + 1000
		f.corrupt(firstLog, start+c.pos)
		if c.want != "" {
			c.want = damageText(firstLog, start+200, c.want)
		}
		_, _, err := f.load(core.Load{From: 2})
		expectError(t, name, err, c.want)
	}
}

func TestReadIsRepeatedIfTheStreamChangedMeanwhile(t *testing.T) {
	for name, read := range map[string]func(*fixture) (core.Offset, error){
		"Load":      func(f *fixture) (core.Offset, error) { return firstOffset(f.j.Load(core.Load{Stream: 1})) },
		"FindStamp": func(f *fixture) (core.Offset, error) { o, _, err := f.j.FindStamp(1, 0); return o, err },
	} {
		f := newFixture(t)
		f.put(1, journaltest.Synced, "key", "value")
		f.fs.during("read wal", func() {
			f.recycleLog()
			expect(t, "recycled files that a read has pinned", f.j.Stats().Recycled, 0)
			f.corrupt(firstLog, wal.DataStart+wal.WriteHeaderBytes+format.HeaderBytes+format.HeaderBytes)
		})
		expect(t, name, fmt.Sprint(read(f)), "0 <nil>")
		f.clean(0)
		expect(t, "recycled files and damaged streams", fmt.Sprint(f.j.Stats().Recycled, f.damaged), "1 []")
	}
}

func TestSegmentThatIsBeingReadIsRemovedAfterwards(t *testing.T) {
	f := segmentOf(t, 200)
	f.fs.during("read seg", func() {
		f.write(core.Write{Stream: 1, Remove: true})
		expect(t, "segments during the read", len(f.files(".seg")), 1)
	})
	f.expectLoad(core.Load{}, "[1]", nil)
	f.verify()
}
