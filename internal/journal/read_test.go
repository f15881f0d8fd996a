package journal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"testing"

	"trine/internal/core"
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
	f.write(f.appending(1, unsynced, sizes...))
	return f
}

func TestLoadReturnsWhatFitsAndReadsLittleMore(t *testing.T) {
	const cost = core.EntryOverhead - HeadBytes // of an entry, beyond its frame
	f := segmentOf(t, 200, 300, 400)
	f.expectLoad(core.Load{BytesMax: 500 + 2*cost}, "[1 2]", "[900]")
	f.expectLoad(core.Load{From: 2}, "[3]", "[400]")
	f.expectLoad(core.Load{BytesMax: 499 + 2*cost}, "[1]", "[900]")
	f.expectLoad(core.Load{From: 3}, "[]", "[]")
	f.expectLoad(core.Load{ByIndex: true, Index: 4}, "[]", "[]")

	f = segmentOf(t, 200, 100_000, 100_000, readBytesMax)
	f.expectLoad(core.Load{}, "[1]", []int{readBytesMin})
	f.expectLoad(core.Load{ByIndex: true, Index: 1, BytesMax: 100_199 + 2*cost}, "[1]", nil)
	f.expectLoad(core.Load{BytesMax: 100_200 + 2*cost}, "[1 2]", []int{100_200 + 2*cost + HeadBytes})
	f.expectLoad(core.Load{From: 2, FirstMax: 100_000 - HeadBytes}, "[3]", []int{readBytesMin, 100_000, readBytesMin})
	f.expectLoad(core.Load{BytesMax: 1 << 30, FirstMax: 1000}, "[1 2 3 4]", []int{readBytesMax, readBytesMax})
	f.expectLoad(core.Load{BytesMax: 200_200 + readBytesMax + 4*cost}, "[1 2 3 4]", nil)
	f.expectLoad(core.Load{BytesMax: 200_199 + readBytesMax + 4*cost}, "[1 2 3]", []int{readBytesMax})
	if _, _, err := f.load(core.Load{From: 1, FirstMax: 99_999 - HeadBytes}); core.KindOf(err) != core.TooLarge {
		t.Errorf("a load of a larger first entry returns %v", err)
	}
	f.checkReleased()

	f = segmentOf(t, 100_000, 200)
	f.expectLoad(core.Load{From: 1, FirstMax: 1000}, "[2]", []int{markSpacing + 1 + HeadBytes, 100_000, 200})
}

func TestFramesAreFoundAcrossTheEndOfARead(t *testing.T) {
	for _, rest := range []int{0, 1, HeadBytes - 1, HeadBytes, HeadBytes + 1, 199, 200} {
		f := segmentOf(t, readBytesMin-rest, 200, 200)
		var got []core.Index
		f.ok(f.j.entriesOf(f.j.streams[1], &f.j.streams[1].parts[0], func(h *Head, _ []byte) bool { got = append(got, h.Index); return true }))
		expect(t, fmt.Sprint("with ", rest, " bytes of the second frame"), got, "[1 2 3]")
	}
}

func TestLoadPinsOnlyThePartsThatItMayNeed(t *testing.T) {
	s, j := &stream{}, &Journal{}
	for i := range core.Index(2 * loadPartsMax) {
		s.parts = append(s.parts, partOf(inLog, 1, i+1, i+1))
	}
	s.parts[1].next = s.parts[1].base
	s.parts[2].first++
	for _, c := range []struct {
		l    core.Load
		want string
	}{
		{core.Load{}, "log 1-1, log 4-4"},
		{core.Load{BytesMax: 100}, "log 1-1, log 4-4, log 5-5"},
		{core.Load{BytesMax: 99, ByIndex: true}, "log 1-1, log 2-2"},
	} {
		ps, _ := j.choose(s, &c.l, 0)
		expect(t, fmt.Sprintf("%+v", c.l), partsText(ps), c.want)
	}
	ps, _ := j.choose(s, &core.Load{BytesMax: 1 << 30}, 0)
	expect(t, "parts for a large load", len(ps), loadPartsMax)
}

// indexedSegment has 40 frames of 16 KiB, so the index has every fourth. Entry i has the timestamp 10*i.
func indexedSegment(t *testing.T) *fixture {
	f, w := newFixture(t, largeFiles), core.Write{Stream: 1}
	entry := func(i core.Index, size int) core.Entry {
		return recordsEntry(i, core.Offset(i-1), core.Stamp(10*i), [2]string{"k", strings.Repeat("v", size)})
	}
	size := 10_000 + indexedFrame - HeadBytes - len(entry(1, 10_000).Data)
	for i := range core.Index(40) {
		w.Entries = append(w.Entries, entry(i+1, size))
	}
	f.write(w)
	return f
}

const indexedFrame = markSpacing / 4

func TestSearchInASegmentBeginsAtTheLastMarkBeforeItsTarget(t *testing.T) {
	f := indexedSegment(t)
	f.expectLoad(core.Load{From: 1}, "[2]", []int{40 * indexedFrame, markSpacing + 1 + HeadBytes})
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
			expect(t, fmt.Sprint("start of the search for entry ", i, " by ", name), reads[0].pos, segmentHead+(i-1)/4*markSpacing)
		}
	}
	f.expectLoad(core.Load{ByStamp: true, Stamp: 10}, "[1]", nil)
	f.expectLoad(core.Load{ByStamp: true, Stamp: 201}, "[21]", nil)
	f.expectLoad(core.Load{ByStamp: true, Stamp: 401}, "[]", "[]")

	f.append(1, unsynced, 200, 200)
	f.expectLoad(core.Load{From: 41}, "[42]", "[400 400]")
	f.checkReleased()
}

func firstOffset(es []core.Entry, err error) (core.Offset, error) {
	if len(es) == 0 {
		return -1, err
	}
	return es[0].Base, err
}

func TestIndexIsBuiltAcrossTheEndOfARead(t *testing.T) {
	for _, rest := range []int{0, HeadBytes - 1, HeadBytes, HeadBytes + BatchHeader - 1, HeadBytes + BatchHeader} {
		f := newFixture(t, largeFiles)
		f.write(core.Write{Stream: 1, Entries: []core.Entry{sizedEntry(1, readBytesMax-rest, 5), sizedEntry(2, markSpacing, 9),
			ledgerEntry(3, 2, 1, 0)}})
		h, _, err := f.j.use(inSegment, 1)
		f.ok(err)
		marks, err := f.j.index(h, &f.j.streams[1].parts[0], 1)
		second := int64(segmentHead + readBytesMax - rest)
		expect(t, "marks", fmt.Sprint(marks, err), fmt.Sprint([]mark{{segmentHead, 1, 0, -1}, {second, 2, 1, 5}, {second + markSpacing, 3, 2, 9}}, nil))
	}
}

func TestSearchPassesDamageOnlyIfItIsAskedTo(t *testing.T) {
	const sixth = segmentHead + 5*indexedFrame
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
		f.j.files.idleMax = 0
		f.load(core.Load{})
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
	f.expectLoad(core.Load{From: 20}, "[21]", []int{40 * indexedFrame, markSpacing + 1 + HeadBytes})
}

func TestDamageIsReportedOnceWithItsPosition(t *testing.T) {
	const second = segmentHead + 200
	frame := func(id core.StreamID, i core.Index) []byte { return AppendEntry(nil, id, &entriesAt(i)[0], 0) }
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
		"repeated entry": {func(f *fixture) { f.overwrite(firstSegment, second, fields(frame(1, 1), frame(1, 1))) }, second + 400, "entries after 1 are missing", "[1 4]"},
		"end of file":    {func(f *fixture) { truncateTo(t, f.mem, firstSegment, second+100) }, second, "unexpected EOF", "[1 4]"},
	} {
		f := segmentOf(t, 200, 200, 200)
		f.append(1, synced, 200)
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
	f.append(1, unsynced, 200, 200, 200, 200)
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
		f.write(f.appending(1, synced, 200), f.appending(2, synced, 200))
		f.append(3, synced, 1000)
		f.write(f.appending(1, synced, 1000), f.appending(2, synced, 200), core.Write{Stream: 1, Road: synced, Entries: entriesAt(3)})
		start := f.j.streams[1].parts[1].pos + 1000
		f.corrupt(firstLog, start+c.pos)
		if c.want != "" {
			c.want = damageText(firstLog, start+200, c.want)
		}
		_, _, err := f.load(core.Load{From: 2})
		expectError(t, name, err, c.want)
	}
}

func TestReaderSkipsOnlyIntactTrailersOfTheLog(t *testing.T) {
	trailer := sealed(32, "TRWE", int32(1), 5, 8, int32(1))
	announcing := func(streams int) []byte { return fields("TRWE", int32(streams), [56]byte{}) }
	for name, c := range map[string]struct {
		b    []byte
		pos  int64
		want string // bytes to skip, and bytes that are needed
	}{
		"trailer":          {trailer, 8, "96 0"},
		"empty trailer":    {sealed(24, "TRWE"), 8, "88 0"},
		"after padding":    {fields([3]byte{}, trailer), 5, "99 0"},
		"corrupt":          {fields(trailer[:31], ^trailer[31]), 8, "0 0"},
		"frame":            {sealed(32, 1), 8, "0 0"},
		"too short to say": {fields([3]byte{}, trailer[:23]), 5, "0 48"},
		"incomplete":       {fields([3]byte{}, trailer[:31]), 5, "0 99"},
		"largest":          {announcing((joinBytesMax - 24) / 8), 8, "0 65600"},
		"too large":        {announcing((joinBytesMax - 16) / 8), 8, "0 0"},
	} {
		expect(t, name, fmt.Sprint(skip(inLog, c.b, c.pos)), c.want)
		expect(t, name+" in a pack", fmt.Sprint(skip(inPack, c.b, c.pos)), "0 0")
	}
}

func TestReadIsRepeatedIfTheStreamChangedMeanwhile(t *testing.T) {
	for name, read := range map[string]func(*fixture) (core.Offset, error){
		"Load":      func(f *fixture) (core.Offset, error) { return firstOffset(f.j.Load(core.Load{Stream: 1})) },
		"FindStamp": func(f *fixture) (core.Offset, error) { o, _, err := f.j.FindStamp(1, 0); return o, err },
	} {
		f := newFixture(t)
		f.put(1, synced, "key", "value")
		f.fs.during("read wal", func() {
			f.recycleLog()
			expect(t, "recycled files that a read has pinned", f.j.Stats().Recycled, 0)
			f.corrupt(firstLog, LogDataStart+WriteHeadBytes+HeadBytes+HeadBytes)
		})
		expect(t, name, fmt.Sprint(read(f)), "0 <nil>")
		f.clean(0)
		expect(t, "recycled files and damaged streams", fmt.Sprint(f.j.Stats().Recycled, f.damaged), "1 []")
	}
	for changed, want := range map[bool]int{false: 1, true: loadTriesMax} {
		tries := 0
		err := (&Journal{}).steady("load", 1, func() (bool, error) { tries++; return changed, io.EOF })
		expect(t, "tries and error", fmt.Sprint(tries, errors.Is(err, io.EOF)), fmt.Sprint(want, true))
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

func TestSearchForTheNextFrameAcceptsOnlyAFrameOfThePart(t *testing.T) {
	const start = readBytesMax + 1 // of the second read
	memory := make([]byte, start+300)
	search := func(p part, pos int, frame []byte, size int) (int64, error) {
		defer clear(memory[pos:][:len(frame)])
		copy(memory[pos:], frame)
		return (&reader{s: 1}).frameAfter(readerFile{r: bytes.NewReader(memory[:size])}, &p, 0)
	}
	p, frame := part{first: 5, last: 5, base: 4, next: 5, end: 300}, AppendEntry(nil, 1, &entriesAt(5)[0], 0)
	for name, c := range map[string]struct {
		change func(*part)
		want   int64
	}{
		"fits exactly":  {func(*part) {}, 100},
		"lower index":   {func(p *part) { p.first, p.last = 6, 6 }, 300},
		"higher index":  {func(p *part) { p.first, p.last = 4, 4 }, 300},
		"lower offset":  {func(p *part) { p.base = 5 }, 300},
		"higher offset": {func(p *part) { p.next = 4 }, 300},
		"beyond":        {func(p *part) { p.end = 299 }, 299},
	} {
		q := p
		c.change(&q)
		expect(t, name, fmt.Sprint(search(q, 100, frame, 400)), fmt.Sprint(c.want, nil))
	}
	expect(t, "note", fmt.Sprint(search(p, 100, AppendFrame(nil, Head{Stream: 1, Index: 5, Base: 4, Kind: NoteCut}, nil), 400)), "300 <nil>")
	expect(t, "truncated file", fmt.Sprint(search(p, 100, frame, 299)), "300 <nil>")
	expect(t, "after the stream's ID", fmt.Sprint(search(p, 92, fields(1, frame), 400)), "100 <nil>")
	expect(t, "at the damage", fmt.Sprint(search(p, 0, frame, 400)), "300 <nil>")
	for _, pos := range []int{start - HeadBytes, start - 8, start - 7} {
		p.end = int64(pos + 200)
		expect(t, "at the end of a read", fmt.Sprint(search(p, pos, frame, len(memory))), fmt.Sprint(pos, nil))
	}
}

// readerFile is a file that can only be read.
type readerFile struct {
	lockFile
	r io.ReaderAt
}

func (f readerFile) ReadAt(b []byte, pos int64) (int, error) { return f.r.ReadAt(b, pos) }
