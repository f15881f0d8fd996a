package journal

import (
	"maps"
	"slices"
)

// checkInvariants checks what must hold whenever no call of a working journal is running.
func (f *fixture) checkInvariants() {
	f.Helper()
	f.checkReleased()
	f.checkFiles()
	j, waiting := f.j, 0
	for _, s := range j.streams {
		p := s.open(false)
		unflushed := p != nil && p.end > p.pos && (s.durable == nil || s.durable.end < p.end)
		if s.waiting != slices.Contains(j.waiting, s) || !s.waiting && (unflushed || s.pend != nil || s.pendRec != nil) {
			f.Fatalf("stream %d is not scheduled for a flush%s", s.id, dump(j))
		}
		if s.waiting {
			waiting++
		}
		f.checkParts(s, s.parts)
		f.checkParts(s, s.fill)
	}
	expect(f, "streams that wait for a flush", len(j.waiting), waiting)
	for _, l := range j.logs {
		expect(f, "writes that were not applied", l.inflight, 0)
	}
}

// checkReleased checks that nothing is pinned or locked, and that the journal knows exactly the files that are open.
// This also holds after a failure.
func (f *fixture) checkReleased() {
	f.Helper()
	j, known := f.j, []string{"d/lock"}
	for _, l := range j.logs {
		expect(f, "pins of a log file", l.pins, 0)
		known = append(known, l.name)
	}
	if l := j.wal.cur; l != nil && j.logs[l.gen] == nil {
		known = append(known, l.name)
	}
	idle := 0
	for _, h := range j.files.open {
		windows := len(slices.DeleteFunc(slices.Clone(j.windows.open), func(w *window) bool { return w.segment != h }))
		if h.refs != windows || (h.refs == 0) != (h.elem != nil) {
			f.Fatalf("%s has %d references and %d windows; idle: %t", h.name, h.refs, windows, h.elem != nil)
		}
		if h.refs == 0 {
			idle++
		}
	}
	for _, h := range append(slices.Collect(maps.Values(j.files.open)), j.graves...) {
		if h.f != nil {
			known = append(known, h.name)
		}
	}
	slices.Sort(known)
	if open := slices.Sorted(maps.Values(f.fs.open)); !slices.Equal(open, known) {
		f.Fatalf("open files: got %v, want %v", open, known)
	}
	if idle != j.files.idle.Len() || idle > j.opt.FilesMax || f.fs.mappings != len(j.windows.open) {
		f.Fatalf("%d idle files, %d listed; %d mappings", idle, j.files.idle.Len(), f.fs.mappings)
	}
	if len(j.shape.locked) > 0 || j.appending.Load() != 0 {
		f.Fatalf("locked streams: %v; bytes being appended: %d", j.shape.locked, j.appending.Load())
	}
	for _, s := range j.streams {
		if s.writing && len(f.failures) == 0 {
			f.Fatalf("stream %d is still being written", s.id)
		}
	}
}

// checkFiles checks that the directory has exactly the files that are in use.
func (f *fixture) checkFiles() {
	f.Helper()
	j := f.j
	want := append([]string{"d/disk", "d/run"}, j.wal.free...)
	for _, l := range j.logs {
		want = append(want, l.name)
	}
	if j.wal.cur != nil {
		want = append(want, j.wal.cur.name)
	}
	for _, p := range j.packs {
		name := j.fileName(fileKey{inPack, p.number})
		want = append(want, name, directoryCopy(name))
	}
	for _, s := range j.streams {
		for _, p := range slices.Concat(s.parts, s.fill) {
			want = append(want, j.partName(&p))
		}
	}
	slices.Sort(want)
	if got := slices.Sorted(slices.Values(f.mem.Names())); !slices.Equal(got, slices.Compact(want)) {
		f.Fatalf("files: got %v, want %v%s", got, slices.Compact(want), dump(j))
	}
}

// checkParts recomputes the description of each part from its frames.
func (f *fixture) checkParts(s *stream, ps []part) {
	for i, p := range ps {
		if i > 0 && (p.first <= ps[i-1].last || p.base < ps[i-1].next || ps[i-1].flags&partOpen != 0) {
			f.Fatalf("stream %d: part %d cannot follow its predecessor%s", s.id, i, dump(f.j))
		}
		want := part{kind: p.kind, flags: p.flags, file: p.file, pos: p.pos, end: p.end, held: p.held,
			first: p.first, last: p.first - 1, base: p.base, next: p.base, stamp: -1, oldest: -1}
		f.ok(f.j.entriesOf(s, &p, func(h *Head, data []byte) bool {
			if want.last < want.first {
				want.first, want.base = h.Index, h.Base
			}
			if want.oldest < 0 {
				want.oldest = StampOf(h, data)
			}
			want.last, want.next, want.stamp = h.Index, h.Next(), max(want.stamp, StampOf(h, data))
			return true
		}))
		if p.flags&partCut != 0 { // it still counts the timestamps of removed entries, and may end in a gap
			want.stamp, want.oldest = max(want.stamp, p.stamp), p.oldest
			want.last, want.next = max(want.last, p.last), max(want.next, p.next)
		}
		if p != want {
			f.Fatalf("stream %d has the part %+v, but its frames give %+v", s.id, p, want)
		}
	}
}
