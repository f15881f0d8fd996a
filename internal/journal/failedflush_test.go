package journal

import (
	"errors"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/datadir"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
)

// cachingFS serves direct reads from the page cache.
type cachingFS struct{ vfs.FS }

type cachingFile struct{ vfs.File }

func (fs cachingFS) Open(name string) (vfs.File, error) {
	f, err := fs.FS.Open(name)
	return cachingFile{f}, err
}

func (f cachingFile) ReadDirect(b []byte, pos int64) error { return vfs.ReadFull(f, b, pos) }

// recordFailedFlush leaves the markers of a failed flush of stream 1, and returns the name of its file.
func (f *fixture) recordFailedFlush(road core.Flush) string {
	name := map[core.Flush]string{journaltest.Synced: firstLog, journaltest.Unsynced: firstSegment}[road]
	dir := datadir.New(f.mem, "d", 0, nil)
	dir.Fail(&vfs.FlushError{Name: "d/pack", Err: syscall.EIO}) // only the first failure stops the journal
	dir.Fail(&vfs.FlushError{Name: name, Err: syscall.EIO})
	return name
}

func (f *fixture) markers() []string {
	return slices.DeleteFunc(f.mem.Names(), func(name string) bool { return !strings.Contains(name, datadir.FlushFailedName) })
}

func TestRecordedFailedFlushIsRepairedAlthoughDirectReadsSucceed(t *testing.T) {
	for _, road := range writePaths {
		for _, situation := range []string{"named file", "marker of an earlier release", "no space for a copy"} {
			f := killedInFailedFlush(t, road, 2)
			f.recordFailedFlush(road)
			f.fs = newTracedFS(cachingFS{f.mem})
			wantCopies := 1
			switch situation {
			case "marker of an earlier release":
				wantCopies = 1 + len(f.files(".seg")) // the log is copied in any case
				for _, name := range f.markers() {
					if path.Base(name) != datadir.FlushFailedName {
						f.ok(f.mem.Remove(name))
					}
				}
			case "no space for a copy":
				wantCopies = 0
				f.fs.fail(syscall.ENOSPC, "create wal", "create seg")
			}
			f.j, f.report = open(t, f.fs, f.opt)
			f.fs.heal()
			expect(t, situation+": copies", countCalls(f.fs.calls, "rename wal")+countCalls(f.fs.calls, "rename seg"), wantCopies)
			expect(t, situation+": markers", len(f.markers()), 0)
			f.expectDurable(road, 3)
		}
	}
}

// fullCopyOnWrite is a file system without direct I/O that has no space to overwrite a log or a segment.
func fullCopyOnWrite(c diskCall) error {
	switch c.String() {
	case "verify wal", "verify seg":
		return errors.ErrUnsupported
	case "write wal", "write seg":
		return syscall.ENOSPC
	}
	return nil
}

func TestKilledJournalStartsOnAFullCopyOnWriteFileSystem(t *testing.T) {
	for _, road := range writePaths {
		for _, entries := range []int{1, 11} { // a start leaves a large range to the first flush
			f := newFixture(t, largeFiles)
			f.append(1, road, slices.Repeat([]int{100_000}, entries)...)
			f.stop(killed)
			f.ok(f.startWith(fullCopyOnWrite))
			f.ok(f.j.flusher.SyncStreams([]core.StreamID{1}))
			f.fs.heal()
			f.expectDurable(road, entries)
		}
	}
}

func TestStartFailsUntilARecordedFailedFlushCanBeRepaired(t *testing.T) {
	for _, road := range writePaths {
		f := killedInFailedFlush(t, road, 2)
		name := f.recordFailedFlush(road)
		err := f.startWith(fullCopyOnWrite)
		expectError(t, "start", err, name)
		expectError(t, "start", err, "check the disk and its free space")
		f.restart(killed)
		f.expectDurable(road, 3)
	}
}
