package journal

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/varint"
	"trine/internal/journal/vfs"
)

// The expected bytes in this file follow the tables in docs/internals/FORMAT.md.

// fields concatenates strings, bytes and big-endian integers. An int takes 8 bytes.
func fields(values ...any) (b []byte) {
	for _, v := range values {
		switch v := v.(type) {
		case string:
			b = append(b, v...)
		case int:
			b = binary.BigEndian.AppendUint64(b, uint64(v))
		default:
			b, _ = binary.Append(b, binary.BigEndian, v)
		}
	}
	return b
}

func checksum(b []byte) uint32 { return crc32.Checksum(b, Castagnoli) }

// sealed returns a record of the given size that ends with its checksum.
func sealed(size int, values ...any) []byte {
	b := append(fields(values...), make([]byte, size)...)[:size-4]
	return fields(b, checksum(b))
}

func expectBytes(t *testing.T, what string, got, want []byte) {
	t.Helper()
	if !bytes.Equal(got, want) {
		t.Fatalf("%s:\n got %x\nwant %x", what, got, want)
	}
}

func specifiedFrame(stream int, kind, flags uint8, data []byte) []byte {
	head := fields(stream, 2, 3, int32(4), int32(5), int32(6), int32(len(data)), kind, flags, "\x01\x00")
	if flags&2 == 0 {
		return fields(head, checksum(fields(head, data[:21])), data)
	}
	return fields(head, checksum(fields(head, data)), data)
}

func TestFramesHaveTheSpecifiedFormatAndDetectEveryChange(t *testing.T) {
	batch := batchOf(3, 4, 6, 5, 77)
	otherMagic := slices.Clone(batch)
	otherMagic[16] = 1
	for _, c := range []struct {
		kind  core.EntryKind
		data  []byte
		flags uint8
		stamp core.Stamp
	}{
		{core.EntryBatch, batch, 0, 77},
		{core.EntryBatch, batchOf(3, 4, 6, 0, 77), 0, 77},
		{core.EntryBatch, batch[:len(batch)-1], 2, 77},
		{core.EntryBatch, batch[:BatchHeader-1], 2, -1},
		{core.EntryBatch, otherMagic, 2, 77},
		{core.EntryQueue, batch, 2, -1},
		{63, []byte{}, 2, -1},
	} {
		e := core.Entry{Index: 2, Base: 3, Epoch: 4, Gen: 5, Count: 6, Kind: c.kind, Data: c.data}
		frame := AppendEntry([]byte("x"), 1, &e, FlagFill)[1:]
		expectBytes(t, "frame", frame, specifiedFrame(1, uint8(c.kind), c.flags|1, c.data))
		h, data, err := ParseFrame(frame)
		if got := h.ToEntry(data); err != nil || !sameEntry(&got, &e) || !h.Entry() || StampOf(&h, data) != c.stamp {
			t.Fatalf("parsed %s as %s: %v", entryText(&e), entryText(&got), err)
		}
		for i := range frame {
			changed := slices.Clone(frame)
			changed[i] ^= 2
			_, _, err1 := ParseFrame(changed)
			if _, _, err2 := ParseFrame(frame[:i:i]); err1 == nil || err2 == nil {
				t.Fatalf("a change or truncation at byte %d of %s is accepted", i, entryText(&e))
			}
		}
	}
}

func TestFrameHeadersOutOfRangeAreRejected(t *testing.T) {
	header := func(stream, length int, kind uint8) []byte {
		return fields(stream, [28]byte{}, uint32(length), kind, "\x02\x01\x00", uint32(0))
	}
	for i, c := range []struct {
		header []byte
		want   string
	}{
		{header(StreamMax, DataBytesMax, 1), ""},
		{header(0, 0, 1), "invalid"},
		{header(StreamMax+1, 0, 1), "invalid"},
		{header(1, DataBytesMax+1, 1), "invalid"},
		{header(1, 0, 0), "invalid"},
		{header(1, 0, 1)[1:], "truncated"},
	} {
		_, err := ParseHead(c.header)
		expectError(t, fmt.Sprint("header ", i), err, c.want)
	}
	_, _, err := ParseFrame(specifiedFrame(1, 1, 0, make([]byte, 70)))
	expectError(t, "frame that relies on a missing batch", err, "batch length")
}

func TestLogWritesHaveTheSpecifiedFormat(t *testing.T) {
	var w Write
	var frames []byte
	w.Reset()
	w.Add(Head{Stream: 7, Kind: NoteRemove}, nil)
	w.Reset()
	for i, stream := range []int{8, 8, 9, 8} {
		e := core.Entry{Index: 2, Base: 3, Epoch: 4, Gen: 5, Count: 6, Kind: 2, Data: []byte("x")}
		if i%2 == 0 {
			w.AddEntry(core.StreamID(stream), &e, 0)
		} else {
			w.Add(entryHead(core.StreamID(stream), &e, 0), e.Data)
		}
		frames = append(frames, specifiedFrame(stream, 2, 2, e.Data)...)
	}
	body := fields(frames, [4]byte{})
	want := fields(sealed(64, "TRWW\x02\x00\x00\x00", 11, 12, 13, LogDataStart, int32(len(frames)), int32(4), int32(3), checksum(body)),
		body, sealed(48, "TRWE", int32(3), 12, 8, 9, 8, int32(3)))
	w.Seal(1, 2, 3, 4)
	w.Unseal()
	expectBytes(t, "write", w.Seal(11, 12, 13, LogDataStart), want)
	expectBytes(t, "frames", w.Frames(), frames)

	file := append(make([]byte, LogDataStart), want...)
	h, ok := ParseWriteHead(file[:LogDataStart+WriteHeadBytes], LogDataStart, 11)
	expect(t, "header", fmt.Sprint(ok, h.Seq, h.Flushed, h.Size()), fmt.Sprint(true, 12, 13, len(want)))
	for name, c := range map[string]struct {
		file []byte
		pos  int64
		gen  uint64
	}{
		"another generation": {file, LogDataStart, 10},
		"another position":   {want, 0, 11},
		"truncated":          {slices.Clip(file[:LogDataStart+WriteHeadBytes-1]), LogDataStart, 11},
		"another magic":      {sealed(64, "TRWX"), 0, 0},
	} {
		if _, ok := ParseWriteHead(c.file, c.pos, c.gen); ok {
			t.Errorf("%s: the header is accepted", name)
		}
	}

	trailer, empty := want[len(want)-int(TrailerSize(3)):], sealed(24, "TRWE", int32(0), 12, int32(0))
	for i, c := range []struct {
		data []byte
		want string
	}{
		{want, "[8 9 8] true"},
		{trailer, "[8 9 8] true"},
		{empty, "[] true"},
		{trailer[1:], "[] false"},
		{empty[1:], "[] false"},
		{sealed(24, "TRWX"), "[] false"},
		{sealed(32, "TRWE", int32(2), 12, 8, int32(1)), "[] false"},
		{fields(trailer[:47], ^trailer[47]), "[] false"},
		{fields(empty[:16], int32(1000), int32(0)), "[] false"},
	} {
		file := append(fields([LogDataStart - 1]byte{}, "T"), c.data...)
		expect(t, fmt.Sprint("trailer ", i), fmt.Sprint(TrailerBefore(file, int64(len(file)))), c.want)
	}
	expect(t, "no trailer", fmt.Sprint(ParseTrailer(nil)), "[] false")
	expect(t, "trailer before the file's start", fmt.Sprint(TrailerBefore(file, 0)), "[] false")
}

func TestFilesHaveTheSpecifiedFormat(t *testing.T) {
	f := newFixture(t, func(o *Options) { o.DrawRun = func() uint64 { return 5 } })
	f.append(3, unsynced, 200)
	f.append(4, synced, 200)
	f.recycleLog()
	f.ok(f.j.Bind(11, 12))
	f.ok(f.j.Told())
	_, err := f.j.BeginRun()
	f.ok(err)
	f.stop(closed)

	twice := func(record []byte, second int) []byte {
		return fields(record, make([]byte, second-len(record)), record)
	}
	expectBytes(t, "disk", f.read("d/disk"), twice(sealed(64, "TRDK", int32(1), 7, 11, int32(12)), 512))
	expectBytes(t, "run", f.read("d/run"), twice(fields(sealed(64, "TRRN", int32(1), "\x01\x06boot-1"),
		sealed(64, "TRRR", int32(0), 1<<40|5, 2<<40|5)), 512))
	logHead := sealed(56, "TRWF\x02\x00\x00\x00", 7, 2, 3, 1, 2)
	expectBytes(t, "log", f.read("d/wal/00000001.wal")[:2048+56], twice(logHead, 2048))
	expect(t, "log header", fmt.Sprint(ParseLogHead(logHead)), "{7 2 3 1 2} 2 true")
	for _, invalid := range [][]byte{logHead[:55:55], sealed(56, "TRWX")} {
		expect(t, "invalid log header", fmt.Sprint(ParseLogHead(invalid)), "{0 0 0 0 0} 0 false")
	}
	expectBytes(t, "segment", f.read("d/seg/0000000000000001.seg")[:64], sealed(64, "TRSG\x01\x00\x00\x00", 7, 1, 3))

	pack, spare := f.read("d/pack/0000000000000002.pack"), f.read("d/pack/0000000000000002.dir")
	directory := spare[64:]
	footer := sealed(64, "TRPE\x01\x00\x00\x00", 64+200, len(directory), 1, 3, [12]byte{}, checksum(directory))
	frame := AppendEntry(nil, 4, &f.model(4).entries[0], 0)
	expectBytes(t, "pack", pack, fields(sealed(64, "TRPK\x01\x00\x00\x00", 7, 2), frame, directory, directory, footer, footer))
	expectBytes(t, "copy of the footer", spare[:64], footer)
	expect(t, "log files", fmt.Sprint(IsLogFile("d/wal/00000001.wal"), IsLogFile("d/wal")), "true false")
}

func TestForeignSegmentHeadersAreRejected(t *testing.T) {
	for want, header := range map[string][]byte{
		"":                             sealed(64, "TRSG\x01\x00\x00\x00", 7, 9),
		"unexpected EOF":               sealed(64, "TRSG\x01\x00\x00\x00", 7, 9)[:63],
		"header checksum mismatch":     make([]byte, 64),
		"wrong file type":              sealed(64, "TRPK\x01\x00\x00\x00", 7, 9),
		"unsupported format version 2": sealed(64, "TRSG\x02\x00\x00\x00", 7, 9),
		"belongs to disk 8":            sealed(64, "TRSG\x01\x00\x00\x00", 8, 9),
		"unexpected file number 1":     sealed(64, "TRSG\x01\x00\x00\x00", 7, 1),
	} {
		file, _ := vfs.NewMemFS().Create("file")
		file.WriteAt(header, 0)
		expectError(t, "header", checkFileHead(file, segmentMagic, 7, 9), want)
	}
}

func TestStreamDescriptorsRoundTrip(t *testing.T) {
	p := part{kind: inSegment, flags: 3, file: 4, pos: 5, end: 6, first: 7, last: 15, base: 9, next: 19, stamp: 11, oldest: 12, held: 13}
	expectBytes(t, "part", varint.Of(func(e *varint.Encoder) { putPart(e, &p) }), []byte{1, 3, 3, 4, 10, 12, 14, 16, 18, 20, 22, 24, 26})
	for _, want := range []stream{
		{id: 1, known: true, removed: true},
		{id: 2, known: true, hasCP: true, cp: point{Index: 20}, parts: []part{p}, last: 20},
		{id: 3, known: true, road: synced, state: core.HardState{Epoch: 2, Vote: 3, Commit: 4}, start: 5, cleaned: 6, damage: "text",
			keep: &core.Keep{MsMax: 7}, reclaim: &core.Reclaim{Below: 8, Keep: []core.OffsetRange{{From: 1, To: 2}}}, hasCP: true,
			cp: point{9, 10, 11, 12, 13}, cpAt: place{inPack, 14, 15}, parts: []part{{kind: inLog}, p}, fill: []part{p}, last: 15},
	} {
		b := varint.Of(func(e *varint.Encoder) { putMention(e, &want, want.cpAt, want.parts, want.fill) })
		for n := range len(b) + 1 {
			d := varint.Decode(b[:n])
			got := getMention(d)
			if err := d.End(); (err == nil) != (n == len(b)) || err == nil && !reflect.DeepEqual(*got, want) {
				t.Fatalf("%d of %d bytes: got %+v, want %+v: %v", n, len(b), *got, want, err)
			}
		}
	}
	for _, p := range []part{{kind: 0}, {kind: inSegment + 1}, {kind: inLog, pos: -1}, {kind: inLog, pos: 2, end: 1}} {
		d := varint.Decode(varint.Of(func(e *varint.Encoder) { putPart(e, &p) }))
		getPart(d)
		expectError(t, fmt.Sprintf("%+v", p), d.End(), "malformed")
	}
}
