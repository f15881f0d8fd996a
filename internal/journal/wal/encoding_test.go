package wal

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
)

func joinPieces(b *Buffer) []byte { return slices.Concat(slices.Collect(b.Pieces(0))...) }

func joinFrames(b *Buffer) (frames []byte) {
	for h, data := range b.Frames {
		frames = format.AppendFrame(frames, h, data)
	}
	return frames
}

func TestLargeEntriesAreEncodedAlikeWithoutACopy(t *testing.T) {
	const large = format.LargeDataBytes + 1
	var copied, referring Buffer
	copied.Reset()
	referring.Reset()
	for i, size := range []int{large, large + 2, 0, 5, large + 1} {
		e := core.Entry{Index: core.Index(i + 1), Kind: core.EntryQueue, Data: slices.Repeat([]byte{byte(i + 1)}, size)}
		copied.Add(format.EntryHeader(7, &e, 0), e.Data)
		referring.AddEntry(7, &e, 0)
	}
	referring.Seal(1, 2, 3, 4)
	referring.Unseal()
	referring.Seal(11, 12, 13, DataStart)
	copied.Seal(11, 12, 13, DataStart)
	journaltest.Expect(t, "same write", slices.Equal(joinPieces(&referring), joinPieces(&copied)), true)
	journaltest.Expect(t, "same frames", slices.Equal(joinFrames(&referring), joinFrames(&copied)), true)
	journaltest.Expect(t, "size", referring.Size(), copied.Size())
	journaltest.Expect(t, "buffer is small", referring.Cap() < large, true)
	referring.Shrink(true)
	journaltest.Expect(t, "references after Shrink", len(referring.references), 0)
}

func TestLogWritesHaveTheSpecifiedFormat(t *testing.T) {
	var w Buffer
	var frames []byte
	w.Reset()
	w.Add(format.Header{Stream: 7, Kind: format.NoteRemove}, nil)
	w.Reset()
	for i, stream := range []int{8, 8, 9, 8} {
		e := core.Entry{Index: 2, Base: 3, Epoch: 4, Gen: 5, Count: 6, Kind: 2, Data: []byte("x")}
		if i%2 == 0 {
			w.AddEntry(core.StreamID(stream), &e, 0)
		} else {
			w.Add(format.EntryHeader(core.StreamID(stream), &e, 0), e.Data)
		}
		frames = append(frames, journaltest.SpecifiedFrame(stream, 2, 2, e.Data)...)
	}
	body := journaltest.Fields(frames, [4]byte{})
	want := journaltest.Fields(journaltest.Sealed(64, "TRWW\x02\x00\x00\x00", 11, 12, 13, DataStart, int32(len(frames)), int32(4), int32(3), journaltest.Checksum(body)),
		body, journaltest.Sealed(48, "TRWE", int32(3), 12, 8, 9, 8, int32(3)))
	w.Seal(1, 2, 3, 4)
	w.Unseal()
	w.Seal(11, 12, 13, DataStart)
	journaltest.ExpectBytes(t, "write", joinPieces(&w), want)
	journaltest.ExpectBytes(t, "frames", joinFrames(&w), frames)

	file := append(make([]byte, DataStart), want...)
	h, ok := ParseWriteHeader(file[:DataStart+WriteHeaderBytes], DataStart, 11)
	journaltest.Expect(t, "header", fmt.Sprint(ok, h.Seq, h.Flushed, h.Size()), fmt.Sprint(true, 12, 13, len(want)))
	for name, c := range map[string]struct {
		file []byte
		pos  int64
		gen  uint64
	}{
		"another generation": {file, DataStart, 10},
		"another position":   {want, 0, 11},
		"truncated":          {slices.Clip(file[:DataStart+WriteHeaderBytes-1]), DataStart, 11},
		"another magic":      {journaltest.Sealed(64, "TRWX"), 0, 0},
	} {
		if _, ok := ParseWriteHeader(c.file, c.pos, c.gen); ok {
			t.Errorf("%s: the header is accepted", name)
		}
	}

	trailer, empty := want[len(want)-int(TrailerSize(3)):], journaltest.Sealed(24, "TRWE", int32(0), 12, int32(0))
	for i, c := range []struct {
		data []byte
		want string
	}{
		{want, "[8 9 8] true"},
		{trailer, "[8 9 8] true"},
		{empty, "[] true"},
		{trailer[1:], "[] false"},
		{empty[1:], "[] false"},
		{journaltest.Sealed(24, "TRWX"), "[] false"},
		{journaltest.Sealed(32, "TRWE", int32(2), 12, 8, int32(1)), "[] false"},
		{journaltest.Fields(trailer[:47], ^trailer[47]), "[] false"},
		{journaltest.Fields(empty[:16], int32(1000), int32(0)), "[] false"},
	} {
		file := append(journaltest.Fields([DataStart - 1]byte{}, "T"), c.data...)
		journaltest.Expect(t, fmt.Sprint("trailer ", i), fmt.Sprint(TrailerBefore(file, int64(len(file)))), c.want)
	}
	journaltest.Expect(t, "no trailer", fmt.Sprint(ParseTrailer(nil)), "[] false")
	journaltest.Expect(t, "trailer before the file's start", fmt.Sprint(TrailerBefore(file, 0)), "[] false")
}
