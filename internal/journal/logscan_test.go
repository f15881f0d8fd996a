package journal

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/recovery"
	"trine/internal/journal/wal"
)

const firstLog = "d/wal/00000000.wal"

// expectRecovered checks the last index of each stream, and the beginning of its damage.
func (f *fixture) expectRecovered(last []core.Index, damage map[core.StreamID]string, notes ...string) {
	f.Helper()
	var got []core.Index
	for _, r := range f.report.Streams {
		got = append(got, lastIndex(&r))
		if want := damage[r.Stream]; !strings.HasPrefix(r.Damage, want) || want == "" && r.Damage != "" {
			f.Fatalf("stream %d: got the damage %q, want %q", r.Stream, r.Damage, want)
		}
	}
	expect(f, "last indexes", got, last)
	expect(f, "notes", f.report.Damage, notes)
}

func blamed(text string, ids ...core.StreamID) map[core.StreamID]string {
	damage := map[core.StreamID]string{}
	for _, id := range ids {
		damage[id] = text
	}
	return damage
}

// threeLogWrites writes an entry of 149 bytes to streams 1 to 3, then to 1 and 2, and then to 1. It returns the positions
// of the second and third write, and of the end.
func threeLogWrites(t *testing.T) (f *fixture, second, third, end int64) {
	f = newFixture(t)
	var ends []int64
	for n := core.StreamID(3); n > 0; n-- {
		var ws []core.Write
		for id := range n {
			ws = append(ws, f.appending(id+1, journaltest.Synced, 149))
		}
		f.write(ws...)
		ends = append(ends, f.j.log.Active().End)
	}
	return f, ends[0], ends[1], ends[2]
}

func TestCorruptLogWriteDamagesOnlyTheStreamsThatMayLackSomething(t *testing.T) {
	f, second, third, _ := threeLogWrites(t)
	f.stop(closed)
	intact := f.mem
	frame1 := second + wal.WriteHeaderBytes
	frame2, trailer := frame1+149, frame1+304
	at := func(pos int64, cause string) string { return damageText(firstLog, pos, cause) }
	badBody, badHead := at(second, "write checksum mismatch"), at(second, "flushed data is unreadable")
	badFrame := at(frame1, "invalid frame header")
	type last = []core.Index
	for name, c := range map[string]struct {
		corrupt []int64
		last    last
		damage  map[core.StreamID]string
		note    string
	}{
		"trailer":            {[]int64{trailer + 20}, last{3, 2, 1}, nil, at(trailer, "trailer checksum mismatch")},
		"padding":            {[]int64{trailer - 1}, last{3, 2, 1}, nil, badBody},
		"first data":         {[]int64{frame1 + 140}, last{1, 2, 1}, blamed(at(frame1, "batch checksum"), 1), badBody},
		"last data":          {[]int64{frame2 + 140}, last{3, 1, 1}, blamed(at(frame2, "batch checksum"), 2), badBody},
		"data and trailer":   {[]int64{frame1 + 140, trailer}, last{1, 2, 1}, blamed(at(frame1, "batch checksum"), 1), badBody},
		"frame version":      {[]int64{frame1 + 42}, last{1, 1, 1}, blamed(badFrame, 1, 2), ""},
		"stream ID":          {[]int64{frame1 + 7}, last{1, 1, 1}, blamed(at(frame1, "frame checksum"), 1, 2), ""},
		"shorter length":     {[]int64{frame1 + 39}, last{1, 1, 1}, blamed(at(frame1, "frame checksum"), 1, 2), ""},
		"longer length":      {[]int64{frame1 + 38}, last{1, 1, 1}, blamed(at(frame1, "truncated frame"), 1, 2), ""},
		"frame and trailer":  {[]int64{frame1 + 42, trailer}, last{1, 1, 1}, blamed(badFrame, 1, 2, 3), badFrame},
		"header":             {[]int64{second + 30}, last{3, 2, 1}, nil, badHead},
		"header and data":    {[]int64{second, frame2 + 140}, last{3, 1, 1}, blamed(badHead, 1, 2), badHead},
		"header and trailer": {[]int64{second, trailer}, last{1, 1, 1}, blamed(badHead, 1, 2, 3), badHead},
		"two headers":        {[]int64{second, third}, last{1, 1, 1}, blamed(badHead, 1, 2, 3), badHead},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.mem = intact.Clone()
			f.corrupt(firstLog, c.corrupt...)
			f.start()
			f.expectRecovered(c.last, c.damage, c.note)
			expect(t, "damaged streams", f.j.Stats().Damaged, len(c.damage))

			// The damage outlives the file, and the next entry replaces whatever followed it.
			f.append(1, journaltest.Synced, 200)
			f.recycleLog()
			f.restart(powerCut)
			if r := f.report.Streams[0]; lastIndex(&r) != c.last[0]+1 || (r.Damage == "") != (c.damage[1] == "") {
				t.Errorf("after recycling, stream 1 ends at %d with the damage %q", lastIndex(&r), r.Damage)
			}
		})
	}
}

func TestLastLogWriteIsTornUnlessItIsKnownToBeFlushed(t *testing.T) {
	_, _, third, end := threeLogWrites(t)
	const incomplete, missing = "incomplete and was never confirmed as flushed", " despite a clean shutdown; all later data is missing"
	torn := fmt.Sprintf("read %q: the last write, at byte offset %d, is ", firstLog, third)
	expect(t, "torn after an unclean shutdown", recovery.IsTornWrite(torn+incomplete), true)
	expect(t, "torn after a clean shutdown", recovery.IsTornWrite(torn+"truncated"+missing), false)
	data, unreadable := damageText(firstLog, third+64, "batch checksum mismatch"), damageText(firstLog, third, "flushed data is unreadable")
	nextFile := func(f *fixture) { f.ok(f.j.pipeline.RotateLog()); f.stop(killed) }
	kill, closeJournal := func(f *fixture) { f.stop(killed) }, func(f *fixture) { f.stop(closed) }
	for name, c := range map[string]struct {
		stop    func(*fixture)
		corrupt []int64
		size    int64
		damage  map[core.StreamID]string
		notes   []string
	}{
		"data":                 {kill, []int64{third + 200}, 0, nil, []string{torn + incomplete}},
		"magic":                {kill, []int64{third}, 0, nil, []string{torn + incomplete}},
		"sequence":             {kill, []int64{third + 23}, 0, nil, []string{torn + incomplete}},
		"magic and generation": {kill, []int64{third, third + 15}, 0, nil, nil},
		"24 bytes":             {kill, nil, third + 24, nil, []string{torn + incomplete}},
		"23 bytes":             {kill, nil, third + 23, nil, nil},
		"clean, last byte":     {closeJournal, nil, end - 1, nil, []string{torn + "truncated" + missing}},
		"clean, whole write": {closeJournal, nil, third, nil,
			[]string{fmt.Sprintf("read %q: the log ends at byte offset %d%s", firstLog, third, missing)}},
		"next file, data":      {nextFile, []int64{third + 200}, 0, blamed(data, 1), []string{damageText(firstLog, third, "write checksum mismatch")}},
		"next file, header":    {nextFile, []int64{third}, 0, blamed(unreadable, 1, 2, 3), []string{unreadable}},
		"next file, last byte": {nextFile, nil, end - 1, blamed(unreadable, 1, 2, 3), []string{unreadable}},
	} {
		t.Run(name, func(t *testing.T) {
			f, _, _, _ := threeLogWrites(t)
			c.stop(f)
			if f.corrupt(firstLog, c.corrupt...); c.size > 0 {
				truncateTo(t, f.mem, firstLog, c.size)
			}
			f.start()
			f.expectRecovered([]core.Index{2, 2, 1}, c.damage, c.notes...)
		})
	}
}

// Bytes after a corrupt write may look like a write header, for example if a message contains a copy of a log file.
// If recovery trusted them, it would report a torn write as lost data.
func TestOnlyALaterWriteOfTheSameFileConfirmsAFlush(t *testing.T) {
	f, _, third, end := threeLogWrites(t)
	gen, seq := f.j.log.State().Gen, f.j.log.State().Seq
	f.stop(killed)
	f.corrupt(firstLog, third+200)
	corrupted := f.mem
	for name, c := range map[string]struct {
		gen, seq, flushed uint64
		pos               int64
		confirms          bool
	}{
		"next write":       {gen, seq + 1, seq, end, true},
		"same flush":       {gen, seq + 1, seq - 1, end, false},
		"other generation": {gen + 1, seq + 1, seq, end, false},
		"other position":   {gen, seq + 1, seq, end + 8, false},
		"same sequence":    {gen, seq, seq, end, false},
		"earlier sequence": {gen, seq - 1, seq, end, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.mem = corrupted.Clone()
			var w wal.Buffer
			w.Reset()
			w.Seal(c.gen, c.seq, c.flushed, c.pos)
			f.overwrite(firstLog, end, slices.Concat(slices.Collect(w.Pieces(0))...))
			f.start()
			var damage map[core.StreamID]string
			note := fmt.Sprintf("read %q: the last write, at byte offset %d, is incomplete and was never confirmed as flushed", firstLog, third)
			if c.confirms {
				damage = blamed(damageText(firstLog, third+wal.WriteHeaderBytes, "batch checksum mismatch"), 1)
				note = damageText(firstLog, third, "write checksum mismatch")
			}
			f.expectRecovered([]core.Index{2, 2, 1}, damage, note)
		})
	}
}

// unflushedWrite passes an entry to the log without flushing it.
func (f *fixture) unflushedWrite(id core.StreamID, i core.Index) *wal.Batch {
	w := &wal.Batch{}
	w.Reset()
	w.AddEntry(id, &journaltest.EntriesAt(i)[0], 0)
	f.ok(f.j.log.Append(w))
	return w
}

func TestWritesOfOneFlushDoNotConfirmEachOther(t *testing.T) {
	for _, confirmed := range []bool{false, true} {
		f := newFixture(t)
		f.append(1, journaltest.Synced, 200)
		first, second := f.unflushedWrite(1, 2), f.unflushedWrite(1, 3)
		if confirmed {
			f.ok(f.j.log.Sync(second.Seq))
			expect(t, "calls for a write that is flushed", f.fs.trace(func() { f.ok(f.j.log.Sync(second.Seq)) }), "[]")
			f.unflushedWrite(1, 4)
		}
		f.corrupt(firstLog, first.Pos)
		f.restart(killed)
		expect(t, "entries", len(f.indexes(1)), map[bool]int{false: 1, true: 4}[confirmed])
		expect(t, "damage", f.j.Damage(1), "")
	}
}

func TestStartFlushesWhatAKilledProcessWroteToTheLog(t *testing.T) {
	f := newFixture(t)
	f.unflushedWrite(1, 1)
	f.restart(killed)
	expect(t, "entries after a power cut", lastIndex(f.afterPowerCut(1)), 1)
}

func TestLogFileWithCorruptHeadersIsRead(t *testing.T) {
	note := func(cause string) []string { return []string{damageText(firstLog, 0, cause)} }
	one, all := note("one of the two headers is corrupt"), []core.Index{3, 2, 1}
	header := func(version string, gen int) []byte {
		return journaltest.Sealed(56, "TRWF", version, [3]byte{}, 7, gen, 1)
	}
	for name, c := range map[string]struct {
		change func(*fixture)
		last   []core.Index
		notes  []string
	}{
		"first":           {func(f *fixture) { f.corrupt(firstLog, 20) }, all, one},
		"second":          {func(f *fixture) { f.corrupt(firstLog, wal.SecondHeaderPos+20) }, all, one},
		"first is stale":  {func(f *fixture) { f.overwrite(firstLog, 0, header("\x02", 0)) }, all, one},
		"second is stale": {func(f *fixture) { f.overwrite(firstLog, wal.SecondHeaderPos, header("\x02", 0)) }, all, one},
		"both":            {func(f *fixture) { f.corrupt(firstLog, 20, wal.SecondHeaderPos) }, all, note("both headers are corrupt")},
		"and the data":    {func(f *fixture) { f.corrupt(firstLog, 20, wal.SecondHeaderPos, wal.DataStart) }, nil, note("no valid header or data found")},
		"never flushed":   {func(f *fixture) { f.corrupt(firstLog, 20); truncateTo(t, f.mem, firstLog, 2048+55) }, nil, nil},
		"only headers":    {func(f *fixture) { f.corrupt(firstLog, 20); truncateTo(t, f.mem, firstLog, 2048+56) }, nil, nil},
	} {
		t.Run(name, func(t *testing.T) {
			f, _, _, _ := threeLogWrites(t)
			f.stop(killed)
			c.change(f)
			f.start()
			f.expectRecovered(c.last, nil, c.notes...)
			f.checkInvariants()
		})
	}
	for _, version := range []string{"\x00", "\x03"} {
		f, _, _, _ := threeLogWrites(t)
		f.overwrite(firstLog, 0, header(version, 1))
		_, _, err := Open(f.mem.Kill(), "d", tiny())
		expectError(t, "Open", err, fmt.Sprint("unsupported format version ", version[0]))
	}
}

func TestMissingLogFilesDamageAllStreams(t *testing.T) {
	f := newFixture(t)
	for id := range core.StreamID(5) {
		f.append(id+1, journaltest.Synced, 200)
		f.restart(closed)
	}
	f.stop(closed)
	for _, n := range []int{1, 3} {
		f.ok(f.mem.Remove(fmt.Sprintf("d/wal/%08d.wal", n)))
	}
	f.start()
	first := damageText("d/wal", 0, "generations 2 to 2 are missing")
	f.expectRecovered([]core.Index{1, 1, 1}, blamed(first, 1, 3, 5), first, damageText("d/wal", 0, "generations 4 to 4 are missing"))
}

func TestInvalidNotesAreReported(t *testing.T) {
	for _, kind := range []uint8{format.NoteInstall, format.NoteState, format.NoteCheckpoint, format.NoteReclaim, format.NoteRetention, format.NoteSegment, format.NoteFlushed, format.NoteParts, 200} {
		f := newFixture(t)
		batch := &wal.Batch{}
		batch.Reset()
		batch.Add(format.Header{Stream: 1, Kind: format.NoteTrim}, nil)
		batch.Add(format.Header{Stream: 1, Kind: kind}, []byte{1})
		f.ok(f.j.pipeline.Commit(batch))
		f.restart(killed)
		want := fmt.Sprintf("read %q at byte offset %d: ", firstLog, wal.DataStart+wal.WriteHeaderBytes+format.HeaderBytes)
		if len(f.report.Damage) == 0 || !strings.HasPrefix(f.report.Damage[0], want) {
			t.Errorf("note %d: got %q, want %q", kind, f.report.Damage, want)
		}
	}
}
