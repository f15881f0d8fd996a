package journal

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/cleaner"
	"trine/internal/journal/datadir"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
)

// diskOperation prepares a journal, and returns the operation whose calls of the disk will fail. It can be repeated.
type diskOperation func(f *fixture) func() error

// writeOperation makes a write to stream 1 after three entries on the given path.
func writeOperation(before core.Flush, w core.Write) diskOperation {
	return func(f *fixture) func() error {
		f.append(1, before, 200, 200, 200)
		w.Stream = 1
		return func() error { return f.try(w) }
	}
}

func afterFill(op diskOperation) diskOperation {
	return func(f *fixture) func() error {
		act := op(f)
		f.write(core.Write{Stream: 1, Road: f.j.index.GetLocked(1).Path, Aside: true, Fill: true, Entries: journaltest.EntriesAt(3, 5)})
		return act
	}
}

func largeEntries(first core.Index) []core.Entry {
	return []core.Entry{journaltest.SizedEntry(first, 200, 1), journaltest.SizedEntry(first+1, 5000, 1), journaltest.SizedEntry(first+2, 200, 1)}
}

var writeOperations = map[string]diskOperation{
	"first write": func(f *fixture) func() error {
		f.model(1)
		return func() error {
			return f.try(core.Write{Stream: 1, Road: journaltest.Synced, Entries: journaltest.EntriesAt(1)})
		}
	},
	"synced append":   writeOperation(journaltest.Synced, core.Write{Road: journaltest.Synced, Entries: journaltest.EntriesAt(4, 5)}),
	"large append":    writeOperation(journaltest.Synced, core.Write{Road: journaltest.Synced, Entries: largeEntries(4)}),
	"unsynced append": writeOperation(journaltest.Unsynced, core.Write{Entries: journaltest.EntriesAt(4, 5)}),
	"to unsynced":     writeOperation(journaltest.Synced, core.Write{Entries: journaltest.EntriesAt(4, 5)}),
	"to synced":       writeOperation(journaltest.Unsynced, core.Write{Road: journaltest.Synced, Entries: journaltest.EntriesAt(4)}),
	"checkpoint":      writeOperation(journaltest.Unsynced, core.Write{Road: journaltest.Synced, Checkpoint: journaltest.CheckpointAt(3)}),
	"synced cut":      writeOperation(journaltest.Unsynced, core.Write{Road: journaltest.Synced, Cut: 3}),
	"unsynced cut":    writeOperation(journaltest.Unsynced, core.Write{Cut: 3}),
	"trim":            writeOperation(journaltest.Unsynced, core.Write{Trim: 2}),
	"remove":          writeOperation(journaltest.Unsynced, core.Write{Remove: true}),
	"fill":            writeOperation(journaltest.Unsynced, core.Write{Aside: true, Fill: true, Entries: journaltest.EntriesAt(3, 5)}),
	"synced fill":     afterFill(writeOperation(journaltest.Synced, core.Write{Road: journaltest.Synced, Fill: true, Entries: journaltest.EntriesAt(7)})),
	"repeated fill":   afterFill(writeOperation(journaltest.Unsynced, core.Write{Aside: true, Fill: true, Entries: journaltest.EntriesAt(5)})),
	"install":         afterFill(writeOperation(journaltest.Unsynced, core.Write{Install: journaltest.CheckpointAt(6), Above: 2})),
	"next segment": func(f *fixture) func() error {
		f.append(1, journaltest.Unsynced, 1500, 1500, 1500)
		return func() error { return f.try(core.Write{Stream: 1, Entries: journaltest.EntriesAt(4)}) }
	},
	"reused log file": func(f *fixture) func() error {
		f.append(1, journaltest.Synced, 200)
		f.recycleLog()
		f.append(1, journaltest.Synced, slices.Repeat([]int{1900}, 6)...)
		w := f.appending(1, journaltest.Synced, 1900)
		return func() error { return f.try(w) }
	},
}

func cleaning(prepare func(f *fixture)) diskOperation {
	return func(f *fixture) func() error {
		prepare(f)
		return func() error { f.now += cleaner.RoundMs; return f.j.Clean(f.now, 0) }
	}
}

var cleanerOperations = map[string]diskOperation{
	"flush": cleaning(func(f *fixture) {
		f.append(1, journaltest.Unsynced, 200)
		f.write(core.Write{Stream: 1, Checkpoint: journaltest.CheckpointAt(1)})
	}),
	"recycle": cleaning(func(f *fixture) {
		f.append(1, journaltest.Synced, 200)
		f.checkpoint(1, 1)
		f.append(2, journaltest.Synced, 1500)
		f.recycleLog()
		f.append(2, journaltest.Synced, 1500)
		f.append(3, journaltest.Synced, 1500)
		f.endLog()
		f.j.cleaner.Recycler.SchedulePacks(f.j.files.Snapshot().LastNumber)
	}),
	"keep":     cleaningKept("keep"),
	"erase":    cleaningKept("erase"),
	"relocate": cleaningKept("relocate"),
	"roll": cleaning(func(f *fixture) {
		f.keep(1, core.Keep{SegmentMs: 1})
		f.append(1, journaltest.Unsynced, 200)
		f.did(f.j.flusher.RollAged(f.j.index.GetLocked(1), f.now))
	}),
	"retention": cleaning(func(f *fixture) {
		f.keep(1, core.Keep{BytesMax: 1, SegmentBytes: 1})
		f.append(1, journaltest.Unsynced, 200, 200)
		f.checkpoint(1, 2)
		f.model(1).cps = []*core.Checkpoint{f.model(1).cp} // lets the model accept either start
		f.model(1).start = 1
	}),
	"vacate": cleaning(func(f *fixture) {
		f.append(1, journaltest.Unsynced, 1500)
		f.write(core.Write{Stream: 1, Checkpoint: journaltest.CheckpointAt(1), Trim: 1})
		f.did(f.j.flusher.FlushDue(f.now, false))
	}),
	"reclaim": cleaning(func(f *fixture) {
		f.append(1, journaltest.Unsynced, 200, 200, 200)
		f.write(core.Write{Stream: 1, Road: journaltest.Synced, Checkpoint: journaltest.CheckpointAt(3),
			Reclaim: &core.Reclaim{Below: 3, Keep: []core.OffsetRange{{From: 1, To: 1}}}})
	}),
	"compaction": cleaning(func(f *fixture) {
		f.keep(1, core.Keep{Compact: true, SegmentBytes: 1})
		f.put(1, journaltest.Synced, "key", "old")
		f.put(1, journaltest.Synced, "key", "new")
		f.checkpoint(1, 2)
	}),
	"purge": cleaning(func(f *fixture) {
		f.append(1, journaltest.Synced, 200)
		f.append(2, journaltest.Synced, 200)
		f.recycleLog()
		f.write(core.Write{Stream: 2, Road: journaltest.Synced, Remove: true})
		f.did(f.j.cleaner.Recycler.BeginPurge(f.now - core.Stamp(f.opt.PurgeMs))) // starts the interval
	}),
}

// cleaningKept is like cleaning, for one of keptOperations.
func cleaningKept(name string) diskOperation {
	return cleaning(func(f *fixture) {
		f.ok(f.j.Mark(core.SafeDefaultsVersion))
		keptOperations[name](f)
	})
}

// forEachDiskCall runs operations again for each of their calls of the disk, and makes that call fail.
func forEachDiskCall(t *testing.T, operations map[string]diskOperation, cause error, selected func(diskCall) bool,
	check func(f *fixture, failed diskCall, later []diskCall, err error, repeat func() error)) {
	prepare := func(t *testing.T, name string) (*fixture, func() error) {
		f := newFixture(t, func(o *Options) { o.LargeBytes, o.FilesMax = 2000, 1 })
		act := operations[name](f)
		f.append(9, journaltest.Unsynced, 200) // closes the other idle files
		return f, act
	}
	for _, name := range slices.Sorted(maps.Keys(operations)) {
		f, act := prepare(t, name)
		calls := f.fs.trace(func() { f.ok(act()) })
		f.verify()
		for n, call := range calls {
			if !selected(call) {
				continue
			}
			t.Run(fmt.Sprint(name, "/", n, " ", call), func(t *testing.T) {
				f, act := prepare(t, name)
				f.fs.failCall(n, cause)
				var err error
				later := f.fs.trace(func() { err = act() })[n+1:]
				f.checkReleased()
				check(f, call, later, err, act)
			})
		}
	}
}

func checkStopped(f *fixture, cause error, later []diskCall) {
	f.Helper()
	later = append(later, f.fs.trace(func() {
		_, err1 := f.j.WriteEach(nil)
		_, err2 := f.j.WriteLazy(nil)
		_, err3 := cleanStep(f.j, f.now, 0)
		errs := []error{err1, err2, err3, f.j.FlushOverdue(f.now)}
		if next := f.j.identity.Version() + 1; next <= core.ClusterVersion {
			errs = append(errs, f.j.Mark(next))
		}
		for i, err := range append(errs, f.j.Close()) {
			if !errors.Is(err, cause) {
				f.Fatalf("call %d after the failure returns %v", i, err)
			}
		}
	})...)
	if len(f.failures) != 1 || !errors.Is(f.failures[0], cause) || slices.ContainsFunc(later, diskCall.modifies) {
		f.Fatalf("the reported failures are %v, and the later calls %v", f.failures, later)
	}
	f.checkRecovery(f.mem.Clone(), false)
	f.checkRecovery(f.mem.Crashed(1, 50), true)
}

func testFailedChanges(t *testing.T, operations map[string]diskOperation) {
	forEachDiskCall(t, operations, syscall.EIO, diskCall.modifies, func(f *fixture, c diskCall, later []diskCall, err error, _ func() error) {
		if c.op != "remove" && (!errors.Is(err, syscall.EIO) || core.KindOf(err) != core.Unknown) {
			f.Fatalf("the operation returns %v", err)
		}
		checkStopped(f, syscall.EIO, later)
	})
}

func TestIOErrorInAWriteStopsTheJournal(t *testing.T) { testFailedChanges(t, writeOperations) }

func TestIOErrorInTheCleanerStopsTheJournal(t *testing.T) { testFailedChanges(t, cleanerOperations) }

func needsSpace(c diskCall) bool {
	return c.op == "create" || c.op == "write" || c.op == "erase" || c.op == "rename"
}

func TestWriteWithoutSpaceIsRefusedAndCanBeRepeated(t *testing.T) {
	forEachDiskCall(t, writeOperations, syscall.ENOSPC, needsSpace, func(f *fixture, _ diskCall, _ []diskCall, err error, repeat func() error) {
		if core.KindOf(err) != core.Full || !errors.Is(err, syscall.ENOSPC) || len(f.failures)+len(f.uncertain) > 0 {
			f.Fatalf("the write returns %v; failures: %v", err, f.failures)
		}
		for id, m := range f.models {
			if m.there {
				f.ok(m.checkEntries(f.j, nil, m.cpIndex(), m.last))
			}
			if _, report := open(f.T, f.mem.Clone(), tiny()); len(report.Damage) > 0 || m.there && lastIndex(recoveredStream(report, id)) != m.last {
				f.Fatalf("the refused write has left something: %+v", report)
			}
		}
		f.ok(repeat())
		f.verify()
	})
}

func TestCleanerWithoutSpaceCatchesUpLater(t *testing.T) {
	forEachDiskCall(t, cleanerOperations, syscall.ENOSPC, needsSpace, func(f *fixture, _ diskCall, _ []diskCall, err error, repeat func() error) {
		f.ok(err)
		f.verify()
		f.ok(repeat())
		f.verify()
		if s := f.j.index.GetLocked(1); s.PendingCheckpoint != nil || len(f.j.log.Files.All()) > 1 {
			f.Fatalf("work is left; %d log files%s", len(f.j.log.Files.All()), dump(f.j))
		}
	})
}

func TestWriteFailsIfItsFileCannotBeOpened(t *testing.T) {
	selected := func(c diskCall) bool { return c.op == "open" || c.op == "size" || c.op == "read" && c.pos == 0 }
	forEachDiskCall(t, writeOperations, syscall.EMFILE, selected, func(f *fixture, _ diskCall, _ []diskCall, err error, _ func() error) {
		if err == nil && len(f.damaged) > 0 { // it only looked for the offset of a truncation
			f.verify()
			return
		}
		if !errors.Is(err, syscall.EMFILE) {
			f.Fatalf("the write returns %v", err)
		}
		checkStopped(f, syscall.EMFILE, nil)
	})
}

func TestCleanerLosesNothingThatItCannotRead(t *testing.T) {
	selected := func(c diskCall) bool { return !c.modifies() }
	forEachDiskCall(t, cleanerOperations, syscall.EIO, selected, func(f *fixture, c diskCall, _ []diskCall, err error, repeat func() error) {
		if err != nil || c.op == "check" {
			checkStopped(f, syscall.EIO, nil)
			return
		}
		f.verify()
		f.ok(repeat())
		f.verify()
	})
}

func TestFailedCloseOfANewFileStopsTheJournal(t *testing.T) {
	for call, name := range map[string]string{"close seg": "to unsynced", "close pack": "purge"} {
		f := newFixture(t, func(o *Options) { o.FilesMax = 10 })
		operation := writeOperations[name]
		if operation == nil {
			operation = cleanerOperations[name]
		}
		act := operation(f)
		f.fs.fail(syscall.EIO, call)
		expectError(t, call, act(), "input/output error")
		f.fs.heal()
		checkStopped(f, syscall.EIO, nil)
	}
}

func TestFailedCleanupAfterAFullDiskStopsTheJournal(t *testing.T) {
	for _, c := range []struct{ operation, full, cleanup string }{
		{"first write", "write wal", "truncate wal"},
		{"synced append", "write wal", "truncate wal"},
		{"unsynced append", "write seg", "truncate seg"},
		{"unsynced append", "write seg", "sync seg"},
	} {
		f := newFixture(t)
		act := writeOperations[c.operation](f)
		f.fs.hook = func(call diskCall) error {
			return map[string]error{c.full: syscall.ENOSPC, c.cleanup: syscall.EIO}[call.String()]
		}
		if err := act(); len(f.uncertain) == 0 || !errors.Is(err, syscall.EIO) {
			t.Fatalf("%+v: the write returns %v", c, err)
		}
		f.fs.heal()
		checkStopped(f, syscall.EIO, nil)
	}
}

// On some file systems, even a truncation needs space.
func TestRemainsOfARefusedWriteAreRemovedBeforeTheNextOne(t *testing.T) {
	for road, file := range map[core.Flush]string{journaltest.Synced: "wal", journaltest.Unsynced: "seg"} {
		f := newFixture(t)
		f.append(1, road, 200)
		f.fs.fail(syscall.ENOSPC, "write "+file, "truncate "+file)
		expect(t, "write", core.KindOf(f.try(f.appending(1, road, 300, 300, 300))), core.Full)
		if f.fs.fail(syscall.ENOSPC, "truncate seg"); road == journaltest.Unsynced {
			expect(t, "write after the remains", core.KindOf(f.try(f.appending(1, road, 200))), core.Full)
		}
		f.fs.heal()
		f.append(1, road, 200)
		f.verify()

		f.fs.fail(syscall.ENOSPC, "write "+file)
		truncations := f.fs.trace(func() {
			expect(t, "write", core.KindOf(f.try(f.appending(1, road, 200))), core.Full)
			f.fs.heal()
			f.append(1, road, 200)
		}, "truncate "+file)
		expect(t, "truncations", len(truncations), 1)
	}
}

func TestStoppedJournalRejectsEveryChangeOfTheDisk(t *testing.T) {
	f := newFixture(t)
	file, err := f.j.dir.Create("d/file")
	f.ok(err)
	if err := f.j.dir.Remove("d/missing"); err == nil || len(f.failures) > 0 {
		t.Fatalf("removing a missing file returns %v; failures: %v", err, f.failures)
	}
	f.fs.fail(syscall.ENOSPC, "sync file")
	if err := file.Sync(); err == nil || vfs.Full(err) {
		t.Fatalf("a flush without space returns %v", err)
	}
	calls := f.fs.trace(func() {
		_, err1 := f.j.dir.Create("d/other")
		_, err2 := file.WriteAt([]byte("x"), 0)
		for i, err := range []error{err1, err2, file.Truncate(0), file.Sync(), f.j.dir.Rename("d/file", "d/other"),
			f.j.dir.Remove("d/file"), f.j.dir.SyncDir("d")} {
			expectError(t, fmt.Sprint("change ", i), err, "writes are disabled")
		}
	})
	expect(t, "calls", calls, "[]")
}

func TestFailedCloseIsReportedAndLosesNothing(t *testing.T) {
	prepare := func() *fixture {
		f := newFixture(t)
		f.append(1, journaltest.Synced, 200)
		f.append(2, journaltest.Unsynced, 200)
		return f
	}
	f := prepare()
	for n, call := range f.fs.trace(func() { f.ok(f.j.Close()) }) {
		if call.op == "close" && call.String() != "close lock" && call.String() != "close run" {
			continue // flushed before
		}
		f := prepare()
		f.fs.failCall(n, syscall.EIO)
		expectError(t, call.String(), f.j.Close(), "input/output error")
		expect(t, "open files", f.fs.open, "map[]")
		f.checkRecovery(f.mem.Clone(), false)
	}
	expect(t, "calls of a second Close", f.fs.trace(func() { f.ok(f.j.Close()) }), "[]")
	expect(t, "write after Close", f.try(f.appending(1, journaltest.Synced, 200)), datadir.ErrClosed)
}

func TestCloseFlushesSegmentsAlthoughTheLogIsFull(t *testing.T) {
	f := newFixture(t)
	f.append(1, journaltest.Unsynced, 200, 200)
	f.ok(f.j.RecordFlush())
	f.fs.fail(syscall.ENOSPC, "write wal")
	expect(t, "Close", core.KindOf(f.j.Close()), core.Full)
	f.restart(powerCut)
	expect(t, "clean shutdown and entries", fmt.Sprint(f.report.Clean, f.indexes(1)), "false [1 2]")
}

// A start that cannot use a file must fail or report that, and must leave everything for the next start.
func TestIOErrorInOpenIsReportedAndLosesNothing(t *testing.T) {
	used := newFixture(t, func(o *Options) { o.DrawRun = func() uint64 { return 1 } })
	used.append(1, journaltest.Synced, 200)
	used.checkpoint(1, 1)
	used.append(2, journaltest.Synced, 1500)
	used.recycleLog()
	used.append(3, journaltest.Synced, 200)
	used.checkpoint(3, 1)
	used.append(2, journaltest.Unsynced, 200, 200)
	used.overwrite(used.j.files.PartName(used.j.index.GetLocked(2).OpenSegment(false)), format.FileHeaderBytes+400, []byte("torn"))
	used.write(core.Write{Stream: 3, Road: journaltest.Synced, Fill: true, Entries: journaltest.EntriesAt(5)})
	used.damaged = []core.StreamID{1, 2, 3} // the models accept a reported read error
	_, err := used.j.BeginRun()
	used.ok(err)

	for f, disk := range map[*fixture]*vfs.MemFS{used: used.mem, newFixture(t): vfs.NewMemFS()} {
		healthyDisk := disk.Clone()
		traced := newTracedFS(healthyDisk)
		_, f.report = open(t, traced, f.opt)
		for n, call := range traced.calls {
			mem := disk.Clone()
			fs := newTracedFS(mem)
			fs.failCall(n, syscall.EIO)
			_, report, err := Open(fs, "d", f.opt)
			switch {
			case err != nil:
				expectError(t, call.String(), err, "input/output error")
				expect(t, "files left open after "+call.String(), fs.open, "map[]")
				f.checkRecovery(mem.Kill(), false)
			case call.modifies() || slices.Contains([]string{"mkdir", "lock", "get"}, call.op):
				t.Errorf("the failure of call %d (%v) is ignored", n, call)
			case strings.Contains(fmt.Sprint(report), "input/output error"):
			case !reflect.DeepEqual(report, f.report) || !maps.Equal(content(t, mem), content(t, healthyDisk)):
				t.Errorf("the failure of call %d (%v) changes the result, but is not reported: %q", n, call, report.Damage)
			}
		}
	}
}
