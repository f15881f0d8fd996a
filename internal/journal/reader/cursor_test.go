package reader

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
)

func TestLoadPinsOnlyThePartsThatItMayNeed(t *testing.T) {
	s := &index.Stream{}
	rd, _ := segmentReader(t, vfs.NewMemFS(), "d")
	for i := range core.Index(2 * loadPartsMax) {
		s.Parts = append(s.Parts, journaltest.PartOf(format.InLog, 1, i+1, i+1))
	}
	s.Parts[1].Next = s.Parts[1].Base
	s.Parts[2].First++
	for _, c := range []struct {
		l    core.Load
		want string
	}{
		{core.Load{}, "log 1-1, log 4-4"},
		{core.Load{BytesMax: 100}, "log 1-1, log 4-4, log 5-5"},
		{core.Load{BytesMax: 99, ByIndex: true}, "log 1-1, log 2-2"},
	} {
		ps, _ := rd.pinParts(s, &c.l, 0)
		journaltest.Expect(t, fmt.Sprintf("%+v", c.l), journaltest.PartsText(ps), c.want)
	}
	ps, _ := rd.pinParts(s, &core.Load{BytesMax: 1 << 30}, 0)
	journaltest.Expect(t, "parts for a large load", len(ps), loadPartsMax)
}

func TestIndexIsBuiltAcrossTheEndOfARead(t *testing.T) {
	for _, rest := range []int{0, format.HeaderBytes - 1, format.HeaderBytes, format.HeaderBytes + format.BatchHeaderBytes - 1, format.HeaderBytes + format.BatchHeaderBytes} {
		rd, builder := segmentReader(t, vfs.NewMemFS(), "d")
		p := appendTo(t, builder, journaltest.SizedEntry(1, ReadBytesMax-rest, 5), journaltest.SizedEntry(2, IndexSpacing, 9),
			journaltest.LedgerEntry(3, 2, 1, 0))
		marks, err := rd.sparseIndex(rd.files.Pin(format.InSegment, 1), &p, 1)
		second := int64(format.FileHeaderBytes + ReadBytesMax - rest)
		journaltest.Expect(t, "marks", fmt.Sprint(marks, err), fmt.Sprint([]indexPoint{{format.FileHeaderBytes, 1, 0, -1}, {second, 2, 1, 5}, {second + IndexSpacing, 3, 2, 9}}, nil))
	}
}

func TestReadIsRepeatedALimitedNumberOfTimes(t *testing.T) {
	for changed, want := range map[bool]int{false: 1, true: loadTriesMax} {
		tries := 0
		err := (&Reader{}).retryIfChanged("load", 1, func() (bool, error) { tries++; return changed, io.EOF })
		journaltest.Expect(t, "tries and error", fmt.Sprint(tries, errors.Is(err, io.EOF)), fmt.Sprint(want, true))
	}
}

func TestSearchForTheNextFrameAcceptsOnlyAFrameOfThePart(t *testing.T) {
	const start = ReadBytesMax + 1 // of the second read
	memory := make([]byte, start+300)
	search := func(p format.Part, pos int, frame []byte, size int) (int64, error) {
		defer clear(memory[pos:][:len(frame)])
		copy(memory[pos:], frame)
		return (&cursor{stream: 1}).frameAfter(readerFile{r: bytes.NewReader(memory[:size])}, &p, 0)
	}
	p, frame := format.Part{First: 5, Last: 5, Base: 4, Next: 5, End: 300}, format.AppendEntry(nil, 1, &journaltest.EntriesAt(5)[0], 0)
	for name, c := range map[string]struct {
		change func(*format.Part)
		want   int64
	}{
		"fits exactly":  {func(*format.Part) {}, 100},
		"lower index":   {func(p *format.Part) { p.First, p.Last = 6, 6 }, 300},
		"higher index":  {func(p *format.Part) { p.First, p.Last = 4, 4 }, 300},
		"lower offset":  {func(p *format.Part) { p.Base = 5 }, 300},
		"higher offset": {func(p *format.Part) { p.Next = 4 }, 300},
		"beyond":        {func(p *format.Part) { p.End = 299 }, 299},
	} {
		q := p
		c.change(&q)
		journaltest.Expect(t, name, fmt.Sprint(search(q, 100, frame, 400)), fmt.Sprint(c.want, nil))
	}
	journaltest.Expect(t, "note", fmt.Sprint(search(p, 100, format.AppendFrame(nil, format.Header{Stream: 1, Index: 5, Base: 4, Kind: format.NoteTruncate}, nil), 400)), "300 <nil>")
	journaltest.Expect(t, "truncated file", fmt.Sprint(search(p, 100, frame, 299)), "300 <nil>")
	journaltest.Expect(t, "after the stream's ID", fmt.Sprint(search(p, 92, journaltest.Fields(1, frame), 400)), "100 <nil>")
	journaltest.Expect(t, "at the damage", fmt.Sprint(search(p, 0, frame, 400)), "300 <nil>")
	for _, pos := range []int{start - format.HeaderBytes, start - 8, start - 7} {
		p.End = int64(pos + 200)
		journaltest.Expect(t, "at the end of a read", fmt.Sprint(search(p, pos, frame, len(memory))), fmt.Sprint(pos, nil))
	}
}

// readerFile is a file that can only be read.
type readerFile struct {
	vfs.File
	r io.ReaderAt
}

func (f readerFile) ReadAt(b []byte, pos int64) (int, error) { return f.r.ReadAt(b, pos) }
