package journal

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/datadir"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/recovery"
	"trine/internal/journal/vfs"
)

// loseWriteback fails a flush of the file without the journal's knowledge.
func (f *fixture) loseWriteback(name string) {
	faults := vfs.NewFaultFS(f.mem)
	faults.Inject(vfs.Fault{Op: vfs.OpSync, Err: syscall.EIO, Drop: true})
	file, err := faults.Open(name)
	f.ok(err)
	expectError(f, "flush", file.Sync(), "input/output error")
}

// killedInFailedFlush returns a stopped journal. Stream 1 has some flushed entries, and one that is only in the cache.
// In an empty log, the failed flush is that of the file header, so no entry is written.
func killedInFailedFlush(t *testing.T, road core.Flush, flushed int) *fixture {
	f := newFixture(t, largeFiles)
	f.append(1, road, slices.Repeat([]int{700}, flushed)...)
	f.did(f.j.flusher.FlushDue(0, true))
	if road == journaltest.Unsynced {
		f.append(1, road, 700)
		f.loseWriteback(firstSegment)
		f.stop(killed)
		return f
	}
	f.fs.during("sync wal", func() {
		f.loseWriteback(firstLog)
		f.stop(killed)
	})
	expectError(t, "write", f.try(f.appending(1, road, 700)), "has exited")
	return f
}

// startWith is like start, but runs hook before each call of the disk.
func (f *fixture) startWith(hook func(diskCall) error) (err error) {
	f.fs = newTracedFS(f.mem)
	f.fs.hook = hook
	f.j, f.report, err = Open(f.fs, "d", f.opt)
	return err
}

// expectDurable appends to the recovered stream 1, and checks that all its entries survive the loss of the cache.
func (f *fixture) expectDurable(road core.Flush, recoveredMin int) {
	f.Helper()
	last := core.Index(0)
	if r := recoveredStream(f.report, 1); r != nil {
		last = lastIndex(r)
	}
	f.write(core.Write{Stream: 1, Road: road, Entries: journaltest.EntriesAt(last + 1)})
	f.ok(f.j.flusher.CheckFiles())
	f.ok(f.j.Close())
	stored := f.afterPowerCut(1)
	if int(last) < recoveredMin || lastIndex(stored) != last+1 || stored.Damage != "" {
		f.Fatalf("recovered %d entries, want at least %d; after one more, the disk has %d, damage %q",
			last, recoveredMin, lastIndex(stored), stored.Damage)
	}
	expect(f, "unfinished files", len(f.files(format.TempSuffix)), 0)
}

// fileSystems are the ways in which a file system can respond to a direct read after a failed flush.
var fileSystems = map[string]func(diskCall) error{
	"stale blocks": func(diskCall) error { return nil },
	"no direct I/O": func(c diskCall) error {
		if c.op == "verify" {
			return errors.ErrUnsupported
		}
		return nil
	},
	"unreadable blocks": func(c diskCall) error {
		if c.op == "verify" && (c.name == firstLog || c.name == firstSegment) {
			return syscall.EIO
		}
		return nil
	},
}

func forEachFailedFlush(t *testing.T, test func(t *testing.T, road core.Flush, flushed int, system string)) {
	for system := range fileSystems {
		for _, road := range writePaths {
			for _, flushed := range []int{0, 2} {
				t.Run(fmt.Sprintf("%s, path %d, %d flushed", system, road, flushed), func(t *testing.T) { test(t, road, flushed, system) })
			}
		}
	}
}

func TestRecoveryStoresWhatAFailedFlushLeftInTheCache(t *testing.T) {
	forEachFailedFlush(t, func(t *testing.T, road core.Flush, flushed int, system string) {
		f := killedInFailedFlush(t, road, flushed)
		f.ok(f.startWith(fileSystems[system]))
		if system != "no direct I/O" {
			expect(t, "possibly truncated", f.report.Owes, true)
			expect(t, "repair reported", strings.Contains(fmt.Sprint(f.report.Damage), datadir.ErrNotStored.Error()), true)
		}
		written := flushed + 1
		if road == journaltest.Synced && flushed == 0 {
			written = 0
		}
		f.expectDurable(road, written)
	})
}

func TestRecoveryNeedsNoSpaceForLogsAndSegments(t *testing.T) {
	full := func(c diskCall) error {
		if c.op == "create" && c.String() != "create run" {
			return syscall.ENOSPC
		}
		return nil
	}
	for _, road := range writePaths {
		f := killedInFailedFlush(t, road, 2)
		f.ok(f.startWith(full))
		f.fs.heal()
		f.expectDurable(road, 3)
	}
}

func TestSegmentThatLostItsHeaderStaysOpenUnlessTheDiskIsFull(t *testing.T) {
	for _, full := range []bool{false, true} {
		f := newFixture(t)
		f.append(1, journaltest.Unsynced, 200)
		f.stop(powerCut)
		f.ok(f.startWith(func(c diskCall) error {
			if full && c.String() == "write seg" {
				return syscall.ENOSPC
			}
			return nil
		}))
		expect(t, "segment is open", f.j.index.GetLocked(1).OpenSegment(false) != nil, !full)
		f.fs.heal()
		f.expectDurable(journaltest.Unsynced, 0)
	}
}

// manyUnflushedSegments returns a journal in which the last stream's only entry is not on the disk.
func manyUnflushedSegments(t *testing.T) (f *fixture, last core.StreamID) {
	f, last = newFixture(t), 3*recovery.PersistSegmentsMax
	for id := range last {
		f.append(id+1, journaltest.Unsynced, 200)
	}
	f.loseWriteback(f.files(".seg")[last-1])
	return f, last
}

func countCalls(calls []diskCall, description string) int {
	return len(slices.DeleteFunc(slices.Clone(calls), func(c diskCall) bool { return c.String() != description }))
}

func TestSegmentThatAStartOmitsIsVerifiedByItsFirstFlush(t *testing.T) {
	f, last := manyUnflushedSegments(t)
	f.restart(killed)
	expect(t, "segments flushed at startup", countCalls(f.fs.calls, "sync seg"), recovery.PersistSegmentsMax)
	expectError(t, "flush", f.j.flusher.FlushAll(), datadir.ErrNotStored.Error())
	expect(t, "failures", len(f.failures), 1)
	expect(t, "damage after a power cut", f.afterPowerCut(last).Damage, "")

	f.restart(killed)
	expect(t, "stored entries", lastIndex(f.afterPowerCut(last)), 1)
	expect(t, "markers", len(f.markers()), 0)
}

func TestOneRepairMakesAStartVerifyAllSegments(t *testing.T) {
	f, last := manyUnflushedSegments(t)
	f.loseWriteback(firstSegment)
	f.restart(killed)
	expect(t, "stored entries", lastIndex(f.afterPowerCut(last)), 1)
}

func TestLargeUnflushedSegmentIsVerifiedOnceAndInPieces(t *testing.T) {
	f := newFixture(t, largeFiles)
	f.append(1, journaltest.Unsynced, slices.Repeat([]int{100_000}, 11)...)
	f.restart(killed)
	expect(t, "segments flushed at startup", countCalls(f.fs.calls, "sync seg"), 0)
	for _, want := range []int{5, 0} {
		f.append(1, journaltest.Unsynced, 200)
		expect(t, "direct reads", len(f.fs.trace(func() { f.ok(f.j.flusher.FlushAll()) }, "verify seg")), want)
	}
	expect(t, "stored entries", lastIndex(f.afterPowerCut(1)), 13)
}

func TestRecoveryVerifiesOnlyTheLastWriteOfALog(t *testing.T) {
	f := newFixture(t)
	f.append(1, journaltest.Synced, 200, 200)
	last := f.fs.trace(func() { f.append(1, journaltest.Synced, 300) }, "write wal")[0]
	f.restart(killed)
	last.op = "verify"
	expect(t, "the last write is the verified range", slices.Contains(f.fs.calls, last), true)
}

// The next process reuses the log that the pack covers.
func TestPackOfAKilledProcessSurvivesALaterPowerCut(t *testing.T) {
	f := newFixture(t)
	f.append(1, journaltest.Synced, 200)
	f.endLog()
	f.fs.during("syncdir pack", func() { f.stop(killed) })
	_, err := f.j.cleaner.Recycler.Recycle()
	expectError(t, "recycle", err, "has exited")
	f.start()
	f.expectDurable(journaltest.Synced, 1)
}

func TestLossOfUnflushedWritesIsNotReportedAsCorruption(t *testing.T) {
	for seed := range uint64(200) {
		f := newFixture(t, largeFiles)
		flushed := int(seed % 2)
		f.append(1, journaltest.Unsynced, slices.Repeat([]int{300}, flushed)...)
		f.ok(f.j.flusher.FlushAll())
		f.append(1, journaltest.Unsynced, 200+int(seed), 1500, 200, 700)
		if seed%4 < 2 {
			f.mem = f.mem.Crash(seed, int(seed/2))
		} else {
			f.mem = f.mem.Remount(seed, int(seed/2))
		}
		f.start()
		if len(f.report.Damage) > 0 {
			t.Fatalf("seed %d: recovery reports %q", seed, f.report.Damage)
		}
		f.expectDurable(journaltest.Unsynced, flushed)
	}
}
