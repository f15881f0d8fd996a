package datadir_test

import (
	"syscall"
	"testing"

	"trine/internal/journal/datadir"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/journaltest/rig"
	"trine/internal/journal/vfs"
)

func TestFailedFlushStopsAllChanges(t *testing.T) {
	r := rig.New(t)
	file, err := r.Dir.Create("d/file")
	r.Must(err)
	r.Faults.Inject(vfs.Fault{Op: vfs.OpSync, Err: syscall.EIO, Times: 1})
	journaltest.ExpectError(t, "first flush", file.Sync(), "input/output error")
	journaltest.ExpectError(t, "second flush", file.Sync(), "writes are disabled")
	journaltest.ExpectError(t, "removal", r.Dir.Remove("d/file"), "writes are disabled")
	journaltest.Expect(t, "marker exists", r.Exists("d/"+datadir.FlushFailedName), true)
}

func TestFullDiskDoesNotStopTheDirectory(t *testing.T) {
	r := rig.New(t)
	r.Faults.Inject(vfs.Fault{Op: vfs.OpCreate, Err: syscall.ENOSPC})
	_, err := r.Dir.Create("d/file")
	journaltest.Expect(t, "disk is full", vfs.Full(err), true)
	r.Must(r.Dir.Writable())
	stops := 0
	r.Dir.OnStop(func() { stops++ })
	r.Dir.MarkClosed()
	journaltest.Expect(t, "after closing", r.Dir.Writable(), datadir.ErrClosed)
	journaltest.Expect(t, "notifications", stops, 1)
}

func TestWarningsAreCollectedOnlyAtStartup(t *testing.T) {
	r := rig.New(t)
	r.Dir.Warn("early")
	r.Dir.TakeWarnings()
	r.Dir.Warn("late")
	journaltest.Expect(t, "warnings", r.Dir.TakeWarnings(), []string{"early"})
}
