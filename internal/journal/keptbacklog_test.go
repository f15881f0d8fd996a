package journal

import (
	"testing"

	"trine/internal/core"
)

// keepInterleaved keeps files in which two streams alternate, so that each has 600 extents in a file. A log file of
// 64 MiB has as many if two topics receive batches of 55 KiB.
func (f *fixture) keepInterleaved(files int, a, b core.StreamID) {
	f.Helper()
	f.unchecked = true
	for range files {
		f.produce(600, 600, a, b)
		f.recycleLog()
	}
}

func newBacklogFixture(t *testing.T) *fixture {
	return newKeepingFixture(t, func(o *Options) { o.LogBytes = 1 << 20 })
}

// The node calls Clean once per second, and a volume of 125 MiB/s fills two log files in that time.
func TestCollectorErasesAsFastAsFilesAreKept(t *testing.T) {
	const files, filesPerSecond = 12, 2
	f := newBacklogFixture(t)
	f.keepInterleaved(files, 1, 2)
	f.clean(1000)
	f.remove(2)
	f.clean(1000)
	f.now += core.Stamp(f.opt.PurgeMs / 2)
	calls := 0
	for len(f.fs.trace(func() { f.clean(1000) }, "erase kept")) > 0 {
		calls++
	}
	if calls == 0 || calls > files/filesPerSecond {
		t.Errorf("erasing one stream from %d files takes %d calls of Clean on an idle disk", files, calls)
	}
}

func TestExpiredKeptFilesAreRemovedBeforeMoreHolesArePunched(t *testing.T) {
	f := newBacklogFixture(t)
	f.keepInterleaved(4, 1, 2)
	f.keepInterleaved(1, 3, 4)
	f.clean(1000)
	f.remove(2)
	f.clean(1000)
	f.now += core.Stamp(f.opt.PurgeMs / 2)
	f.did(cleanStep(f.j, f.now, 0))
	f.remove(3)
	f.remove(4)
	expect(t, "kept files before", len(f.keptFiles()), 5)
	f.did(cleanStep(f.j, f.now+1000, 0))
	expect(t, "kept files after one more step", len(f.keptFiles()), 4)
}
