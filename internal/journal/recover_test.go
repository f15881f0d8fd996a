package journal

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"trine/internal/core"
	"trine/internal/core/varint"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/pack"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
)

const firstSegment = "d/seg/0000000000000001.seg"

var corruptHeader = slices.Repeat([]byte{0xff}, format.HeaderBytes)

func TestInvalidEndOfASegmentIsJudgedByHowTheRunEnded(t *testing.T) {
	const end = format.FileHeaderBytes + 2*200
	frame := func(id core.StreamID, i core.Index) []byte {
		return format.AppendEntry(nil, id, &journaltest.EntriesAt(i)[0], 0)
	}
	for name, c := range map[string]struct {
		tail    []byte
		corrupt bool // a lost write cannot look like this
		cause   string
	}{
		"part of a header": {frame(1, 3)[:format.HeaderBytes-1], false, "truncated frame"},
		"part of a frame":  {frame(1, 3)[:199], false, "truncated frame"},
		"invalid header":   {corruptHeader, true, "invalid frame header"},
		"hole":             {make([]byte, format.HeaderBytes), false, "invalid frame header"},
		"corrupt frame":    {append(frame(1, 3)[:199], 0), true, "batch checksum mismatch"},
		"another stream":   {frame(2, 3), true, "unexpected frame"},
		"gap":              {frame(1, 4), true, "unexpected frame"},
		"note":             {format.AppendFrame(nil, format.Header{Stream: 1, Index: 3, Kind: format.NoteRemove}, nil), true, "unexpected frame"},
	} {
		for _, how := range []shutdown{closed, killed, powerCut} {
			t.Run(fmt.Sprint(name, ", ", how), func(t *testing.T) {
				f := newFixture(t)
				f.append(1, journaltest.Unsynced, 200, 200)
				f.overwrite(firstSegment, end, c.tail)
				f.restart(how)
				size := end
				if how == closed || how == killed && c.corrupt {
					f.expectRecovered([]core.Index{2}, blamed(damageText(firstSegment, end, c.cause), 1))
					expect(t, "parts", f.layout(1), "segment 1-2")
					size += len(c.tail)
				} else {
					note := ""
					if c.corrupt {
						note = damageText(firstSegment, end, "truncated the unflushed end of the segment: "+c.cause)
					}
					f.expectRecovered([]core.Index{2}, nil, note)
					expect(t, "parts", f.layout(1), "segment 1-2 open")
				}
				f.checkInvariants()
				f.mem = f.mem.Crashed(1, 0)
				expect(t, "size after a power cut", len(f.read(firstSegment)), size)
			})
		}
	}
}

func TestMissingSegmentIsDamageIfItMayHaveHadDurableEntries(t *testing.T) {
	flush := func(f *fixture) { f.did(f.j.flusher.FlushDue(0, true)) }
	closeSegment := func(f *fixture) { f.checkpoint(1, 2) }
	remove := func(f *fixture) { f.ok(f.mem.Remove(firstSegment)) }
	shorten := func(f *fixture) { truncateTo(t, f.mem, firstSegment, format.FileHeaderBytes+397) }
	notFound := fmt.Sprintf("open %s: file does not exist", firstSegment)
	missing, short := damageText(firstSegment, 0, notFound), damageText(firstSegment, format.FileHeaderBytes+397, "the last 3 bytes are missing")
	for name, c := range map[string]struct {
		before, after func(*fixture)
		how           shutdown
		last          core.Index
		damage, note  string
	}{
		"unflushed, power cut": {nil, remove, powerCut, 0, "", damageText(firstSegment, 0, "segment was never flushed: "+notFound)},
		"unflushed, killed":    {nil, remove, killed, 0, missing, ""},
		"flushed, power cut":   {flush, remove, powerCut, 0, missing + "; entries 1 to 2 are lost (offsets 0 to 1)", ""},
		"flushed, short":       {flush, shorten, powerCut, 1, short + "; entries 2 to 2 are lost (offsets 1 to 1)", ""},
		"closed, missing":      {closeSegment, remove, powerCut, 2, missing, ""},
		"closed, short":        {closeSegment, shorten, powerCut, 2, short, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			if f.append(1, journaltest.Unsynced, 200, 200); c.before != nil {
				c.before(f)
			}
			f.stop(c.how)
			c.after(f)
			f.start()
			f.expectRecovered([]core.Index{c.last}, blamed(c.damage, 1), c.note)
			expect(t, "damage", f.j.Damage(1), c.damage)
			f.checkReleased()

			f.restart(closed)
			f.expectRecovered([]core.Index{c.last}, blamed(strings.Split(c.damage, ";")[0], 1))
			f.append(1, journaltest.Unsynced, 300)
			f.restart(closed)
			f.expectRecovered([]core.Index{c.last + 1}, blamed(strings.Split(c.damage, ";")[0], 1))
			if len(f.files(".seg")) == 0 || f.j.files.Snapshot().LastNumber < 2 {
				t.Errorf("the segment's number was used again: %v", f.files(".seg"))
			}
		})
	}
}

// Entries after a corrupt one stay on the disk until something replaces them, because they may be the only replica.
func TestEntriesAfterDamageAreDiscardedByTheNextChangeOfTheLog(t *testing.T) {
	for _, road := range writePaths {
		for name, c := range map[string]struct {
			w    core.Write
			cut  bool
			last core.Index
		}{
			"vote":    {core.Write{State: &core.HardState{Epoch: 2}}, false, 2},
			"fill":    {core.Write{Fill: true, Entries: journaltest.EntriesAt(1)}, false, 2},
			"entries": {core.Write{Entries: journaltest.EntriesAt(3)}, true, 3},
			"cut":     {core.Write{Cut: 9}, true, 2},
			"install": {core.Write{Install: journaltest.CheckpointAt(2), Above: 2}, true, 2},
		} {
			f := newFixture(t, func(o *Options) { o.SegmentBytes = 800 })
			f.append(1, journaltest.Unsynced, 200, 200, 200, 200, 200)
			f.write(core.Write{Stream: 1, Checkpoint: journaltest.CheckpointAt(1), State: &core.HardState{Epoch: 1, Commit: 5}})
			f.stop(closed)
			f.corrupt(firstSegment, format.FileHeaderBytes+2*200+150)
			f.start()
			r := f.report.Streams[0]
			expect(t, "damage", r.Damage, damageText(firstSegment, format.FileHeaderBytes+400, "batch checksum mismatch; entries 3 to 5 are lost (offsets 2 to 4)"))
			expect(t, "commit index and offsets", fmt.Sprint(r.State.Commit, f.j.index.GetLocked(1).Parts[0].Next), "2 2")
			expect(t, "segments", len(f.files(".seg")), 2)

			c.w.Stream, c.w.Road = 1, road
			writes := f.logged(func() { f.write(c.w) })
			expect(t, name+" logs a truncation", slices.Contains(writes[0], format.NoteTruncate), c.cut)
			if c.cut {
				writes = f.logged(func() { f.append(1, road, 200) })
				expect(t, "the next write logs a truncation", slices.Contains(slices.Concat(writes...), format.NoteTruncate), false)
				c.last++
			}
			f.restart(closed)
			if r = f.report.Streams[0]; lastIndex(&r) != c.last || r.Damage == "" {
				t.Errorf("%s: the stream ends at %d, with the damage %q", name, lastIndex(&r), r.Damage)
			}
		}
	}
}

func TestGapAboveTheCheckpointIsDamage(t *testing.T) {
	for want, spacing := range map[string]int{
		`"d": corrupt data at byte offset 0: entry 3 is missing; entries 3 to 5 are lost (offsets 2 to 4)`: 0,
		fmt.Sprintf(`%q: corrupt data at byte offset 5608: entries 3 to 4 are missing`, firstLog):          1000,
	} {
		f := newFixture(t)
		batch := &wal.Batch{}
		batch.Reset()
		for i, e := range journaltest.EntriesAt(1, 2, 5) {
			if i == 2 && spacing > 0 {
				batch.Add(format.Header{Stream: 2, Kind: format.NoteTrim}, make([]byte, spacing))
			}
			batch.AddEntry(1, &e, 0)
		}
		f.ok(f.j.pipeline.Commit(batch))
		f.restart(killed)
		expect(t, "damage", f.report.Streams[0].Damage, "read "+want)
		expect(t, "entries", f.indexes(1), "[1 2]")
	}
}

func TestLostCheckpointIsReplacedByTheEntriesIfAllAreThere(t *testing.T) {
	for name, c := range map[string]struct {
		parts []format.Part
		want  bool
	}{
		"none":          {nil, false},
		"all":           {[]format.Part{{First: 1, Last: 2}, {First: 3, Last: 4}}, true},
		"not the last":  {[]format.Part{{First: 1, Last: 3}}, false},
		"not the first": {[]format.Part{{First: 2, Last: 4}}, false},
		"gap between":   {[]format.Part{{First: 1, Last: 1}, {First: 3, Last: 4}}, false},
		"gap inside":    {[]format.Part{{First: 1, Last: 4, Flags: format.PartGaps}}, false},
	} {
		expect(t, name, (&index.Stream{Parts: c.parts, Checkpoint: index.CheckpointInfo{Index: 4}}).HasFullHistory(), c.want)
	}

	frame := func(id core.StreamID, kind uint8, data []byte) []byte {
		return format.AppendFrame(nil, format.Header{Stream: id, Kind: kind}, data)
	}
	valid := varint.EncodeCheckpoint(journaltest.CheckpointAt(2))
	corrupt, long := frame(1, format.NoteCheckpoint, valid), frame(1, format.NoteCheckpoint, make([]byte, 9000))[:format.HeaderBytes]
	corrupt[format.HeaderBytes]++
	for cause, replacement := range map[string][]byte{
		"invalid frame header": make([]byte, format.HeaderBytes),
		"truncated frame":      long,
		"frame checksum":       corrupt,
		"unexpected frame":     frame(2, format.NoteCheckpoint, valid),
		"unexpected":           frame(1, format.NoteRetention, valid),
		"":                     frame(1, format.NoteCheckpoint, append([]byte{0xff}, valid[1:]...)),
	} {
		f := newFixture(t)
		f.append(1, journaltest.Synced, 200, 200, 200)
		f.checkpoint(1, 2)
		f.append(2, journaltest.Synced, 200)
		f.checkpoint(2, 1)
		f.recycleLog()
		at := f.j.index.GetLocked(1).CheckpointAt
		name := f.j.dir.FileName(format.FileID{Kind: format.InPack, Number: at.File})
		f.overwrite(name, at.Pos, replacement)
		f.overwrite(name, at.Pos+int64(len(corrupt)), corrupt)
		f.restart(closed)
		f.expectRecovered([]core.Index{3, 1}, blamed(damageText(name, at.Pos, cause), 1))
		if r := f.report.Streams[0]; r.Checkpoint != nil || r.Headless || r.Bytes != 600 {
			t.Errorf("%s: recovered %+v", cause, r)
		}
	}
}

func TestStreamWithoutItsCheckpointReportsWhatItStillWanted(t *testing.T) {
	f := newFixture(t)
	f.append(1, journaltest.Synced, 200, 200, 200)
	reclaim := &core.Reclaim{Below: 2, Keep: []core.OffsetRange{{From: 1, To: 1}}}
	f.write(core.Write{Stream: 1, Road: journaltest.Synced, Checkpoint: journaltest.CheckpointAt(2), Reclaim: reclaim})
	f.recycleLog()
	f.stop(closed)
	behead(t, f.mem, 1, 2)
	f.start()
	r := f.report.Streams[0]
	expect(t, "recovered", fmt.Sprint(r.Headless, r.Checkpoint, r.Wanted, indexesOf(r.Tail)), fmt.Sprint(true, journaltest.CheckpointAt(2), reclaim, []int{3}))

	f.j.cleaner.Recycler.SchedulePacks(f.j.files.Snapshot().LastNumber)
	f.recycleLog()
	expect(t, "entries after recycling the pack", f.indexes(1), "[2 3]")
}

func TestStartRemovesLeftoversUnlessThereIsDamage(t *testing.T) {
	leftovers := []string{"d/pack/0000000000000010.dir", "d/pack/0000000000000010.pack.tmp", "d/seg/0000000000000020.seg"}
	foreign := []string{"d/pack/notes", "d/seg/notes", "d/wal/7", "d/wal/notes.wal"}
	for name, c := range map[string]struct {
		harm func(*fixture)
		kept []string
	}{
		"no damage":      {func(*fixture) {}, nil},
		"damaged stream": {func(f *fixture) { f.ok(f.mem.Remove(firstSegment)) }, leftovers[2:]},
		"lost log":       {func(f *fixture) { f.ok(f.mem.Remove(firstLog)) }, leftovers[2:]},
	} {
		f := newFixture(t)
		f.append(1, journaltest.Unsynced, 200)
		f.endLog()
		f.stop(closed)
		c.harm(f)
		for _, name := range slices.Concat(leftovers, foreign) {
			f.ok(vfs.WriteFile(f.mem, "d", name, make([]byte, 5000)))
		}
		f.start()
		for _, file := range slices.Concat(leftovers, foreign) {
			expect(t, name+": "+file, slices.Contains(f.mem.Names(), file), slices.Contains(slices.Concat(c.kept, foreign), file))
		}
		f.append(2, journaltest.Unsynced, 200)
		expect(t, "next segment", f.j.index.GetLocked(2).Parts[0].File, 0x21)
		expect(t, "notes about foreign files", strings.Contains(fmt.Sprint(f.report.Damage), "wal/"), false)
	}
}

func TestStartOnAFullDiskStillReportsDamage(t *testing.T) {
	f := newFixture(t)
	f.append(1, journaltest.Unsynced, 200)
	f.stop(closed)
	f.ok(f.mem.Remove(firstSegment))
	fs := newTracedFS(f.mem)
	fs.fail(syscall.ENOSPC, "write wal")
	_, report := open(t, fs, tiny())
	expect(t, "damaged", report.Streams[0].Damage != "", true)
}

// packedStreams has two packs. The second one has the directory of streams 2 and 3, an entry of each, and a checkpoint.
func packedStreams(t *testing.T) (f *fixture, name string, directory, size int64) {
	f = newFixture(t)
	f.append(1, journaltest.Synced, 200)
	f.append(2, journaltest.Synced, 200)
	f.recycleLog()
	f.append(2, journaltest.Synced, 200)
	f.checkpoint(2, 1)
	f.append(3, journaltest.Synced, 200)
	f.recycleLog()
	f.append(3, journaltest.Synced, 200)
	f.stop(closed)
	name = f.files(".pack")[1]
	size = int64(len(f.read(name)))
	return f, name, size - 2*int64(len(f.read(format.DirectoryCopyName(name)))), size
}

func TestPackIsReadFromAnyIntactCopyOfItsDirectory(t *testing.T) {
	f, name, directory, size := packedStreams(t)
	intact, spare := f.mem, format.DirectoryCopyName(name)
	footer1, footer2 := size-2*pack.FooterBytes, size-pack.FooterBytes
	length := (footer1 - directory) / 2
	at := func(pos int64, cause string) string { return damageText(name, pos, cause) }
	const badFooter, badDirectory = "footer checksum mismatch", "pack directory checksum mismatch"
	corrupt := func(positions ...int64) func(*fixture) { return func(f *fixture) { f.corrupt(name, positions...) } }
	footers := func(pos, length int64, sum uint32) func(*fixture) {
		footer := journaltest.Sealed(64, "TRPE\x01\x00\x00\x00", pos, length, [28]byte{}, sum)
		return func(f *fixture) { f.overwrite(name, footer1, journaltest.Fields(footer, footer)) }
	}
	withoutSpare := func(size int64) func(*fixture) {
		return func(f *fixture) { f.ok(f.mem.Remove(spare)); truncateTo(t, f.mem, name, size) }
	}
	outOfBounds, noFooters := []string{at(size, "pack directory is out of bounds")}, "both footers are corrupt"
	for what, c := range map[string]struct {
		harm  func(*fixture)
		notes []string
	}{
		"header":           {corrupt(10), []string{at(0, "header checksum mismatch")}},
		"first footer":     {corrupt(footer1), []string{at(footer1, badFooter)}},
		"second footer":    {corrupt(footer2 + 30), []string{at(footer2, badFooter)}},
		"both footers":     {corrupt(footer1, footer2), []string{at(size, noFooters)}},
		"first directory":  {corrupt(directory), []string{at(directory, badDirectory)}},
		"second directory": {corrupt(directory + length), []string{at(directory+length, badDirectory)}},
		"both directories": {corrupt(directory, directory+length), []string{at(directory+length, badDirectory), at(directory, badDirectory),
			at(directory, "both copies of the pack directory are corrupt")}},
		"inside the header":  {footers(format.FileHeaderBytes-1, length, 0), outOfBounds},
		"negative length":    {footers(directory, -1, 0), outOfBounds},
		"beyond the end":     {footers(size-2*length+1, length, 0), outOfBounds},
		"overflowing start":  {footers(1<<63-1, length, 0), outOfBounds},
		"overflowing length": {footers(directory, 1<<62, 0), outOfBounds},
		"empty directory":    {footers(directory, 0, 0), []string{at(directory, varint.Decode(nil).End().Error())}},
		"corrupt spare":      {func(f *fixture) { f.corrupt(spare, 70) }, []string{damageText(spare, 0, "checksum mismatch")}},
		"spare's footer":     {func(f *fixture) { f.corrupt(spare, 30) }, []string{damageText(spare, 0, "checksum mismatch")}},
		"short spare":        {func(f *fixture) { truncateTo(t, f.mem, spare, 3) }, []string{damageText(spare, 0, "checksum mismatch")}},
		"no spare":           {withoutSpare(size), nil},
		"one directory left": {withoutSpare(directory + length), []string{at(directory+length, noFooters)}},
		"and a part":         {withoutSpare(directory + length + 5), []string{at(directory+length+5, noFooters)}},
	} {
		t.Run(what, func(t *testing.T) {
			f := newFixture(t)
			f.mem = intact.Clone()
			c.harm(f)
			f.start()
			f.expectRecovered([]core.Index{1, 2, 2}, nil, c.notes...)
			expect(t, "entries", fmt.Sprint(f.indexes(1), f.indexes(2), f.indexes(3)), "[1] [1 2] [1 2]")
			f.checkReleased()
			f.append(1, journaltest.Synced, 200)
			f.restart(killed)
			f.expectRecovered([]core.Index{2, 2, 2}, nil, c.notes...)
		})
	}

	for size, cause := range map[int64]string{format.FileHeaderBytes + 2*pack.FooterBytes - 1: "file is truncated", format.FileHeaderBytes + 2*pack.FooterBytes: noFooters} {
		f := newFixture(t)
		f.mem = intact.Clone()
		truncateTo(t, f.mem, name, size)
		f.start()
		expect(t, "notes about a short pack", f.report.Damage, []string{at(size, cause)})
	}

	footer := journaltest.Sealed(64, "TRPE\x02")
	f.overwrite(name, footer1, journaltest.Fields(footer, footer))
	_, _, err := Open(f.mem, "d", tiny())
	expectError(t, "newer pack", err, "unsupported format version 2")
}

func TestPackWithoutADirectoryIsRebuiltFromItsFrames(t *testing.T) {
	for _, left := range []int64{0, 3} {
		f, name, directory, _ := packedStreams(t)
		f.ok(f.mem.Remove(format.DirectoryCopyName(name)))
		for _, log := range f.files(".wal") { // only the last file of the log is left
			if h, _, _ := wal.ParseFileHeader(f.read(log)); h.Gen < 3 {
				f.ok(f.mem.Remove(log))
			}
		}
		truncateTo(t, f.mem, name, directory+left)
		f.start()
		why := damageText(name, directory+left, "both footers are corrupt")
		f.expectRecovered([]core.Index{1, 2, 2}, blamed(why, 1, 2, 3), why)
		expect(t, "checkpoint", f.report.Streams[1].Checkpoint, journaltest.CheckpointAt(1))
		expect(t, "entries", fmt.Sprint(f.indexes(1), f.indexes(2), f.indexes(3)), "[1] [1 2] [1 2]")
		f.checkReleased()
	}
}

func TestTruncatedPackDamagesTheStreamsBeyondItsEnd(t *testing.T) {
	f, name, directory, _ := packedStreams(t)
	intact := f.mem
	for size, damaged := range map[int64][]core.StreamID{directory: nil, directory - 1: {3}, directory - 200: {3}, directory - 201: {2, 3}} {
		f.mem = intact.Clone()
		truncateTo(t, f.mem, name, size)
		f.start()
		for _, r := range f.report.Streams {
			expect(t, fmt.Sprintf("size %d, stream %d: %s", size, r.Stream, r.Damage),
				strings.HasPrefix(r.Damage, damageText(name, size, "file is truncated")), slices.Contains(damaged, r.Stream))
		}
	}
}

func TestStaleLogFilesAreNotReplayedAfterAPackWasSalvaged(t *testing.T) {
	f := newFixture(t, func(o *Options) { o.LogFiles = 5 })
	f.append(1, journaltest.Synced, 200)
	f.endLog()
	f.append(1, journaltest.Synced, 200)
	f.recycleLog()
	f.endLog() // reuses the file of generation 2
	f.append(1, journaltest.Synced, 200)
	f.stop(closed)
	for _, name := range f.files(".pack") {
		f.ok(f.mem.Remove(format.DirectoryCopyName(name)))
		f.corrupt(name, int64(len(f.read(name)))-1, int64(len(f.read(name)))-1-pack.FooterBytes)
	}
	f.start()
	expect(t, "entries and damage", fmt.Sprint(f.indexes(1), f.j.Damage(1)), "[1 2 3]")
	expect(t, "log files", fmt.Sprint(len(f.j.log.Files.All()), f.j.log.State().Spares, f.j.cleaner.Recycler.Covered()), fmt.Sprint(2, []string{firstLog}, 2))
	f.checkReleased()
}
