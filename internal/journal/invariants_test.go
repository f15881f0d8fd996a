package journal

import (
	"maps"
	"math"
	"slices"

	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/reader"
)

// check calls Journal.Check after an operation, unless that ran in the middle of another one.
func (f *fixture) check() {
	if f.unchecked || f.fs.interrupted.Load() > 0 {
		return
	}
	if err := f.j.checkAll(); err != nil {
		f.Helper()
		f.Fatalf("%v%s", err, dump(f.j))
	}
}

// checkInvariants checks what must hold whenever no call of a working journal is running.
func (f *fixture) checkInvariants() {
	f.Helper()
	f.checkReleased()
	f.checkFiles()
	f.ok(f.j.checkAll())
	j := f.j
	for s := range j.index.AllLocked() {
		f.checkParts(s, s.Parts)
		f.checkParts(s, s.CatchUp)
	}
	for _, l := range j.log.Files.All() {
		_, unapplied := j.log.Files.Users(l)
		expect(f, "writes that were not applied", unapplied, 0)
	}
}

// checkReleased checks that nothing is pinned or locked, and that the journal knows exactly the files that are open.
// This also holds after a failure.
func (f *fixture) checkReleased() {
	f.Helper()
	j, known := f.j, []string{"d/lock"}
	for _, l := range j.log.Files.All() {
		pins, _ := j.log.Files.Users(l)
		expect(f, "pins of a log file", pins, 0)
		known = append(known, l.Name)
	}
	if l := j.log.Active(); l != nil && !slices.Contains(j.log.Files.All(), l) {
		known = append(known, l.Name)
	}
	idle, cache := 0, j.files.Snapshot()
	for name, pins := range cache.Pins {
		windows := len(slices.DeleteFunc(j.reader.Windows(), func(w reader.WindowUse) bool { return w.File != name }))
		if pins != windows || (pins == 0) != slices.Contains(cache.Idle, name) {
			f.Fatalf("%s has %d references and %d windows; idle: %v", name, pins, windows, cache.Idle)
		}
		if pins == 0 {
			idle++
		}
	}
	known = slices.AppendSeq(known, maps.Values(cache.Open))
	slices.Sort(known)
	if open := slices.Sorted(maps.Values(f.fs.open)); !slices.Equal(open, known) {
		f.Fatalf("open files: got %v, want %v", open, known)
	}
	if idle != len(cache.Idle) || idle > f.opt.FilesMax || f.fs.mappings != len(j.reader.Windows()) {
		f.Fatalf("%d idle files, %d listed; %d mappings", idle, len(cache.Idle), f.fs.mappings)
	}
	_, appending := j.writers.SegmentBytes()
	if len(j.flusher.Locks.Held()) > 0 || appending != 0 {
		f.Fatalf("locked streams: %v; bytes being appended: %d", j.flusher.Locks.Held(), appending)
	}
	for s := range j.index.AllLocked() {
		if s.Writing && len(f.failures) == 0 {
			f.Fatalf("stream %d is still being written", s.ID)
		}
	}
}

// checkFiles checks that the directory has exactly the files that are in use.
func (f *fixture) checkFiles() {
	f.Helper()
	j := f.j
	want := append([]string{"d/disk", "d/run"}, j.log.State().Spares...)
	for _, l := range j.log.Files.All() {
		want = append(want, l.Name)
	}
	if j.log.Active() != nil {
		want = append(want, j.log.Active().Name)
	}
	for _, p := range j.cleaner.Recycler.Packs() {
		name := j.dir.FileName(format.FileID{Kind: format.InPack, Number: p.Number})
		want = append(want, name, format.DirectoryCopyName(name))
	}
	for _, gen := range j.files.Kept(0, math.MaxUint64) {
		want = append(want, j.files.PartName(&format.Part{Kind: format.InKept, File: gen}))
	}
	for s := range j.index.AllLocked() {
		for _, p := range slices.Concat(s.Parts, s.CatchUp) {
			want = append(want, j.files.PartName(&p))
		}
	}
	slices.Sort(want)
	if got := slices.Sorted(slices.Values(f.mem.Names())); !slices.Equal(got, slices.Compact(want)) {
		f.Fatalf("files: got %v, want %v%s", got, slices.Compact(want), dump(j))
	}
}

// checkParts recomputes the description of each part from its frames.
func (f *fixture) checkParts(s *index.Stream, ps []format.Part) {
	for _, p := range ps {
		want := format.Part{Kind: p.Kind, Flags: p.Flags, File: p.File, LaterFiles: p.LaterFiles, Pos: p.Pos, End: p.End, LiveOffsets: p.LiveOffsets,
			First: p.First, Last: p.First - 1, Base: p.Base, Next: p.Base, MaxTime: -1, FirstTime: -1}
		f.ok(f.j.reader.ScanPart(s, &p, func(h *format.Header, data []byte) bool {
			if want.Last < want.First {
				want.First, want.Base = h.Index, h.Base
			}
			if want.FirstTime < 0 {
				want.FirstTime = format.MaxTimestamp(h, data)
			}
			want.Last, want.Next, want.MaxTime = h.Index, h.Next(), max(want.MaxTime, format.MaxTimestamp(h, data))
			return true
		}))
		if p.Flags&format.PartTruncated != 0 { // it still counts the timestamps of removed entries, and may end in a gap
			want.MaxTime, want.FirstTime = max(want.MaxTime, p.MaxTime), p.FirstTime
			want.Last, want.Next = max(want.Last, p.Last), max(want.Next, p.Next)
		}
		if p != want {
			f.Fatalf("stream %d has the part %+v, but its frames give %+v", s.ID, p, want)
		}
	}
}
