package journal

import (
	"errors"
	"syscall"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/vfs"
	"trine/internal/journal/writer"
)

// growingLog is a journal whose log grows in steps of 64 KiB.
type growingLog struct {
	t    *testing.T
	mem  *vfs.MemFS
	fs   *vfs.FaultFS
	j    *Journal
	last core.Index
}

const growStep = 64 << 10

func newGrowingLog(t *testing.T) *growingLog {
	l := &growingLog{t: t, mem: vfs.NewMemFS()}
	l.fs = vfs.NewFaultFS(l.mem)
	opt := tiny()
	opt.LogBytes, opt.LogGrowBytes = 1<<20, growStep
	l.j, _ = open(t, l.fs, opt)
	return l
}

func (l *growingLog) append(size int) ([]writer.Rejection, error) {
	l.last++
	return l.j.WriteEach([]core.Write{{Stream: 1, Road: core.FlushEach,
		Entries: []core.Entry{batchEntry(l.last, core.Offset(l.last-1), 1, 1, size)}}})
}

// write appends an entry, and returns the size of the log's file.
func (l *growingLog) write(size int) int64 {
	l.t.Helper()
	refused, err := l.append(size)
	must(l.t, refused, err)
	n, err := l.j.log.Active().Data.Size()
	if err != nil {
		l.t.Fatal(err)
	}
	return n
}

// checkAfterPowerCut verifies that all entries are recovered, and that the zeros are not taken for corruption.
func (l *growingLog) checkAfterPowerCut() {
	l.t.Helper()
	j, report := open(l.t, l.mem.Crashed(1, 0), tiny())
	if es, err := loadAll(j, 1); err != nil || len(es) != int(l.last) || len(report.Damage) > 0 {
		l.t.Errorf("recovered %d of %d entries: %v, %v", len(es), l.last, err, report.Damage)
	}
}

func TestOnlySmallWritesExtendTheLogWithZeros(t *testing.T) {
	l := newGrowingLog(t)
	for range 100 {
		if size := l.write(1000); size%growStep != 0 || size-l.j.log.Active().End >= growStep {
			t.Fatalf("the file has %d bytes after writes up to %d", size, l.j.log.Active().End)
		}
	}
	if size := l.write(growStep); size != l.j.log.Active().End {
		t.Errorf("the file has %d bytes after a large write up to %d", size, l.j.log.Active().End)
	}
	l.write(10)
	l.checkAfterPowerCut()
}

func TestWriteSucceedsWithoutRoomForTheZeros(t *testing.T) {
	l := newGrowingLog(t)
	l.write(growStep)
	l.fs.Inject(vfs.Fault{Op: vfs.OpWrite, Name: ".wal", After: 1, Times: 1, Torn: 100, Err: syscall.ENOSPC})
	if size := l.write(10); size != l.j.log.Active().End+100 {
		t.Fatalf("the file has %d bytes after writes up to %d, want 100 more", size, l.j.log.Active().End)
	}
	l.write(1000)
	l.checkAfterPowerCut()
}

func TestWriteFailsIfTheZerosCauseAnIOError(t *testing.T) {
	l := newGrowingLog(t)
	l.write(growStep)
	l.fs.Inject(vfs.Fault{Op: vfs.OpWrite, Name: ".wal", After: 1, Times: 1, Err: syscall.EIO})
	if _, err := l.append(10); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v, want an I/O error", err)
	}
}
