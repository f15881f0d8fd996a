package format_test

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
)

func TestFramesHaveTheSpecifiedFormatAndDetectEveryChange(t *testing.T) {
	batch := journaltest.BatchOf(3, 4, 6, 5, 77)
	otherMagic := slices.Clone(batch)
	otherMagic[16] = 1
	for _, c := range []struct {
		kind  core.EntryKind
		data  []byte
		flags uint8
		stamp core.Stamp
	}{
		{core.EntryBatch, batch, 0, 77},
		{core.EntryBatch, journaltest.BatchOf(3, 4, 6, 0, 77), 0, 77},
		{core.EntryBatch, batch[:len(batch)-1], 2, 77},
		{core.EntryBatch, batch[:format.BatchHeaderBytes-1], 2, -1},
		{core.EntryBatch, otherMagic, 2, 77},
		{core.EntryQueue, batch, 2, -1},
		{63, []byte{}, 2, -1},
	} {
		e := core.Entry{Index: 2, Base: 3, Epoch: 4, Gen: 5, Count: 6, Kind: c.kind, Data: c.data}
		frame := format.AppendEntry([]byte("x"), 1, &e, format.FlagCatchUp)[1:]
		journaltest.ExpectBytes(t, "frame", frame, journaltest.SpecifiedFrame(1, uint8(c.kind), c.flags|1, c.data))
		h, data, err := format.ParseFrame(frame)
		if got := h.ToEntry(data); err != nil || !journaltest.SameEntry(&got, &e) || !h.IsEntry() || format.MaxTimestamp(&h, data) != c.stamp {
			t.Fatalf("parsed %s as %s: %v", journaltest.EntryText(&e), journaltest.EntryText(&got), err)
		}
		for i := range frame {
			changed := slices.Clone(frame)
			changed[i] ^= 2
			_, _, err1 := format.ParseFrame(changed)
			if _, _, err2 := format.ParseFrame(frame[:i:i]); err1 == nil || err2 == nil {
				t.Fatalf("a change or truncation at byte %d of %s is accepted", i, journaltest.EntryText(&e))
			}
		}
	}
}

func TestFrameHeadersOutOfRangeAreRejected(t *testing.T) {
	header := func(stream, length int, kind uint8) []byte {
		return journaltest.Fields(stream, [28]byte{}, uint32(length), kind, "\x02\x01\x00", uint32(0))
	}
	for i, c := range []struct {
		header []byte
		want   string
	}{
		{header(format.StreamMax, format.DataBytesMax, 1), ""},
		{header(0, 0, 1), "invalid"},
		{header(format.StreamMax+1, 0, 1), "invalid"},
		{header(1, format.DataBytesMax+1, 1), "invalid"},
		{header(1, 0, 0), "invalid"},
		{header(1, 0, 1)[1:], "truncated"},
	} {
		_, err := format.ParseHeader(c.header)
		journaltest.ExpectError(t, fmt.Sprint("header ", i), err, c.want)
	}
	_, _, err := format.ParseFrame(journaltest.SpecifiedFrame(1, 1, 0, make([]byte, 70)))
	journaltest.ExpectError(t, "frame that relies on a missing batch", err, "batch length")
}

func TestForeignSegmentHeadersAreRejected(t *testing.T) {
	for want, header := range map[string][]byte{
		"":                             journaltest.Sealed(64, "TRSG\x01\x00\x00\x00", 7, 9),
		"unexpected EOF":               journaltest.Sealed(64, "TRSG\x01\x00\x00\x00", 7, 9)[:63],
		"header checksum mismatch":     make([]byte, 64),
		"wrong file type":              journaltest.Sealed(64, "TRPK\x01\x00\x00\x00", 7, 9),
		"unsupported format version 2": journaltest.Sealed(64, "TRSG\x02\x00\x00\x00", 7, 9),
		"belongs to disk 8":            journaltest.Sealed(64, "TRSG\x01\x00\x00\x00", 8, 9),
		"unexpected file number 1":     journaltest.Sealed(64, "TRSG\x01\x00\x00\x00", 7, 1),
	} {
		file, _ := vfs.NewMemFS().Create("file")
		file.WriteAt(header, 0)
		journaltest.ExpectError(t, "header", format.CheckFileHeader(file, format.SegmentMagic, 7, 9), want)
	}
}
