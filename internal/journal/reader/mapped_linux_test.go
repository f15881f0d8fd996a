package reader

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/segment"
	"trine/internal/journal/vfs"
)

func TestWindowsAreBounded(t *testing.T) {
	rd, builder := segmentReader(t, vfs.OSFS(), t.TempDir())
	appendTo(t, builder, journaltest.EntriesAt(1)...)
	h, _, err := rd.files.Acquire(format.InSegment, 1)
	if err != nil {
		t.Fatal(err)
	}
	use := func(i int64) *window { return rd.useWindow(h, i*windowBytes, i*windowBytes+1) }
	var open []*window
	for i := range int64(windowsMax) {
		open = append(open, use(i))
	}
	if use(windowsMax) != nil || use(5) != open[5] {
		t.Error("a window was replaced while all were in use")
	}
	open[7].loads.Add(-1)
	if use(windowsMax) == nil || use(6) != open[6] || len(rd.windows.open) != windowsMax || rd.files.Snapshot().Pins[h.Name] != 1+windowsMax {
		t.Errorf("%d windows and %d references after replacing the unused one", len(rd.windows.open), rd.files.Snapshot().Pins[h.Name])
	}
}

func TestFrameTablesAreBounded(t *testing.T) {
	var tables frameTables
	frames := make([]verifiedFrame, tableFramesMax/4)
	for i := range frames {
		frames[i].pos = int64(i) * format.HeaderBytes
	}
	for segment := range uint64(6) {
		tables.add(segment, frames)
		tables.add(segment, frames[10:20])
	}
	if tables.frames != tableFramesMax || len(tables.bySegment) != 4 || len(tables.bySegment[5]) != len(frames) {
		t.Errorf("%d frames in %d tables", tables.frames, len(tables.bySegment))
	}
}

func TestWindowsAreAlignedSharedAndClosedWhenUnused(t *testing.T) {
	rd, builder := segmentReader(t, vfs.OSFS(), t.TempDir())
	appendTo(t, builder, journaltest.EntriesAt(1)...)
	appendTo(t, segment.NewBuilder(rd.files, 1, 1<<30), journaltest.EntriesAt(1)...)
	now := core.Stamp(0)
	first, _, _ := rd.files.Acquire(format.InSegment, 1)
	second, _, _ := rd.files.Acquire(format.InSegment, 2)
	const start = 3 * windowAlignment
	w := rd.useWindow(first, start+5, start+10)
	journaltest.Expect(t, "position", w.pos, start)
	for _, c := range []struct {
		h        *filecache.Handle
		from, to int64
		shared   bool
	}{{first, start, start + windowBytes, true}, {first, start - 1, start, false}, {first, start + windowBytes, start + windowBytes + 1, false},
		{second, start, start + 1, false}} {
		journaltest.Expect(t, fmt.Sprint("bytes from ", c.from), rd.useWindow(c.h, c.from, c.to) == w, c.shared)
	}
	rd.files.Release(first, second)

	for _, elapsed := range []core.Stamp{WindowSweepMs, 0, WindowSweepMs - 1, 1, -1} { // three sweeps
		now += elapsed
		rd.UnmapIdle(now)
		journaltest.Expect(t, "windows", len(rd.Windows()), 4)
	}
	rd.useWindow(first, start, start+windowBytes)
	rd.UnmapIdle(now + WindowSweepMs)
	journaltest.Expect(t, "windows after the last sweep", len(rd.Windows()), 1)
	journaltest.Expect(t, "pins", rd.files.Snapshot().Pins, map[string]int{first.Name: 1, second.Name: 0})
}
