package journal

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/reader"
)

// logFiles returns a journal with the given number of full log files, each with an entry of 200 bytes.
func logFiles(t *testing.T, n int) *fixture {
	f := newFixture(t, func(o *Options) { o.LogFiles = 2 })
	for range n {
		f.append(1, journaltest.Synced, 200)
		f.ok(f.j.pipeline.RotateLog())
	}
	return f
}

func TestOldestLogFilesAreRecycledAndReused(t *testing.T) {
	for budget, want := range map[int64]int64{-1: 5, 0: 5, 1: 1, 400: 2, 401: 3} {
		f := logFiles(t, 7)
		f.configureCleaner(func(o *Options) {
			o.LogBytes = 200 // the files have no garbage
		})
		f.ok(f.j.Clean(f.now, budget))
		expect(t, fmt.Sprint("files and bytes with the budget ", budget), fmt.Sprint(f.j.Stats().Recycled, f.j.Stats().CopiedBytes), fmt.Sprint(want, 200*want))
		expect(t, "spare files", f.j.log.State().Spares, []string{firstLog, "d/wal/00000001.wal", "d/wal/00000002.wal"}[:min(want, 3)])
		f.verify()
		f.restart(killed)
		expect(t, "new files", f.fs.trace(func() { f.append(1, journaltest.Synced, 200) }, "create wal"), "[]")
		f.verify()
	}

	f := logFiles(t, 7)
	f.ok(f.j.Clean(f.now, 1))
	expect(t, "recycled files that are mostly garbage", f.j.Stats().Recycled, 5)

	f = logFiles(t, 2)
	expect(t, "two full files", f.did(f.j.cleaner.Recycler.Recycle()), false)
	f.restart(killed)
	expect(t, "three full files", f.did(f.j.cleaner.Recycler.Recycle()), true)

	f = newFixture(t)
	f.unchecked = true
	w := f.unflushedWrite(1, 1)
	f.ok(f.j.log.Rotate())
	f.unflushedWrite(1, 2)
	f.j.cleaner.Recycler.ScheduleLogs(1)
	expect(t, "file with a write that is not applied", f.did(f.j.cleaner.Recycler.Recycle()), false)
	f.ok(f.j.pipeline.Apply(w))
	expect(t, "after it is applied", f.did(f.j.cleaner.Recycler.Recycle()), true)
}

func TestSpareLogFilesDoNotOccupyTheReserve(t *testing.T) {
	for name, recycledEarlier := range map[string]bool{"new spares": false, "earlier spares": true} {
		f := logFiles(t, 4)
		if recycledEarlier {
			f.ok(f.j.Clean(f.now, 0))
		}
		f.j.dir.Reserve, f.fs.free = 1000, 999
		f.ok(f.j.Clean(f.now, 0))
		expect(t, name+": recycled files", f.j.Stats().Recycled, 2)
		expect(t, name, len(f.j.log.State().Spares), 0)
		f.verify()
	}
}

func TestChangesDuringRecyclingApplyToTheCopy(t *testing.T) {
	// The checkpoint is at 2, and entry 3 begins in the log.
	for name, c := range map[string]struct {
		w    core.Write
		want string
	}{
		"nothing":           {core.Write{Trim: 1}, "segment 1-6"},
		"cut of the last":   {core.Write{Cut: 6}, "segment 1-5"},
		"cut to one":        {core.Write{Cut: 4}, "segment 1-3"},
		"cut of all":        {core.Write{Cut: 3}, "segment 1-2"},
		"trim of a segment": {core.Write{Trim: 2}, "segment 1-6"},
		"checkpoint":        {core.Write{Checkpoint: journaltest.CheckpointAt(5)}, "segment 1-6"},
		"install":           {core.Write{Install: journaltest.CheckpointAt(9)}, ""},
		"removal":           {core.Write{Remove: true}, ""},
	} {
		for _, call := range []string{"write seg", "rename pack"} {
			t.Run(name+" during "+call, func(t *testing.T) {
				f := newFixture(t)
				f.append(1, journaltest.Synced, 600, 600)
				f.recycleLog()
				f.write(f.appending(1, journaltest.Synced, 300, 300))
				f.append(2, journaltest.Synced, 1000)
				f.write(f.appending(1, journaltest.Synced, 300, 300))
				f.checkpoint(1, 2)
				f.endLog()
				c.w.Stream, c.w.Road = 1, journaltest.Synced
				f.fs.during(call, func() { f.write(c.w) })
				f.did(cleanStep(f.j, f.now, 0))
				if s := f.j.index.GetLocked(1); s != nil {
					expect(t, "parts", f.layout(1), c.want)
				}
				f.verify()
				f.append(1, journaltest.Synced, 1100)
				f.recycleLog()
				f.verify()
			})
		}
	}
}

func TestRecyclingCopiesOnlyWantedEntries(t *testing.T) {
	f := newFixture(t)
	es := slices.Concat(journaltest.EntriesAt(1, 2, 3, 4), []core.Entry{journaltest.LedgerEntry(5, 4, 1, 10), batchEntry(6, 4, 1, 1, 10), journaltest.LedgerEntry(7, 5, 1, 10)})
	f.write(core.Write{Stream: 1, Road: journaltest.Synced, Entries: es, Checkpoint: &core.Checkpoint{Index: 6, Next: 5}, Trim: 1,
		Reclaim: &core.Reclaim{Below: 4, Keep: []core.OffsetRange{{From: 0, To: 1}, {From: 3, To: 3}}}})
	f.recycleLog()
	expect(t, "entries", f.indexes(1), "[2 4 6 7]")
	f.verify()
}

// Catch-up entries belong to the leader's checkpoint, which may want more than the replica's own.
func TestRecyclingKeepsAllCatchUpEntries(t *testing.T) {
	f := newFixture(t)
	f.write(core.Write{Stream: 1, Road: journaltest.Synced, Entries: journaltest.EntriesAt(1, 2, 3), Checkpoint: journaltest.CheckpointAt(3), Trim: 3})
	f.write(core.Write{Stream: 1, Road: journaltest.Synced, Fill: true, Entries: journaltest.EntriesAt(1, 2, 3)})
	f.recycleLog()
	f.write(core.Write{Stream: 1, Road: journaltest.Synced, Install: journaltest.CheckpointAt(3)})
	expect(t, "entries", f.indexes(1), "[1 2 3]")
	f.verify()
}

func TestCleanerWritesAndFlushesInPieces(t *testing.T) {
	const half = reader.ReadBytesMax / 2
	for file, c := range map[string]struct {
		small  int64
		frames []int
		want   []int
	}{
		"seg":  {1, []int{half, half, 200}, []int{format.FileHeaderBytes, reader.ReadBytesMax, 200}},
		"pack": {1 << 30, []int{half, half - format.FileHeaderBytes, 200}, []int{reader.ReadBytesMax}},
	} {
		f := newFixture(t, largeFiles, func(o *Options) { o.SmallBytes = c.small })
		f.write(f.appending(1, journaltest.Synced, c.frames...))
		f.endLog()
		f.fs.hook = func(call diskCall) error {
			if call.size == reader.ReadBytesMax && call.op == "write" {
				return syscall.ENOSPC
			}
			return nil
		}
		f.clean(0)
		expect(t, "parts without space", f.layout(1), "log 1-1, log 2-2, log 3-3")
		f.fs.heal()
		writes := sizesOf(f.fs.trace(func() { f.clean(0) }, "write "+file))
		expect(t, "writes", writes[:len(c.want)], c.want)
		if es, err := f.j.Load(core.Load{Stream: 1, BytesMax: 1 << 30}); len(es) != 3 {
			t.Errorf("loaded %d entries: %v", len(es), err)
		}
	}
}

func TestRemovedStreamIsForgottenOnceNoPackCanReviveIt(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		f := newFixture(t)
		step := func(what string, rewrite int, want bool) {
			t.Helper()
			if restarts {
				f.restart(killed)
			}
			if rewrite > 0 {
				f.j.cleaner.Recycler.SchedulePacks(f.j.cleaner.Recycler.Packs()[rewrite-1].Number)
			}
			f.recycleLog()
			expect(t, what, f.j.index.GetLocked(1) != nil, want)
			f.verify()
		}
		f.append(1, journaltest.Synced, 200)
		f.write(core.Write{Stream: 1, Road: journaltest.Synced, Remove: true})
		step("never in a pack", 0, false)
		f.append(1, journaltest.Synced, 200)
		step("in a pack", 0, true)
		f.write(core.Write{Stream: 1, Road: journaltest.Synced, Remove: true})
		step("removed", 0, true)
		f.write(core.Write{Stream: 1, Road: journaltest.Synced, Remove: true})
		step("removed again", 0, true)
		step("its packs are rewritten together", len(f.j.cleaner.Recycler.Packs()), true)
		step("the removal is rewritten", len(f.j.cleaner.Recycler.Packs()), false)
	}
}

func TestPurgeReplacesSharedFilesAfterADeletion(t *testing.T) {
	f := newFixture(t)
	interval := core.Stamp(f.opt.PurgeMs)
	purged := func(elapsed core.Stamp) bool {
		return len(f.fs.trace(func() { f.clean(elapsed) }, "create wal")) > 0
	}
	remove := func(id core.StreamID) { f.write(core.Write{Stream: id, Road: journaltest.Synced, Remove: true}) }
	for id := core.StreamID(1); id <= 3; id++ {
		f.put(id, journaltest.Synced, "key", fmt.Sprint("secret", id))
		f.checkpoint(id, 1)
		f.recycleLog()
	}
	packs := f.files(".pack")
	expect(t, "purge without a deletion", fmt.Sprint(purged(0), purged(interval)), "false false")
	remove(2)
	f.fs.free = 1
	expect(t, "purge on a full disk", purged(0), false)
	f.fs.free = 0
	expect(t, "purge", purged(0), true)
	expect(t, "packs that stay", fmt.Sprint(slices.Contains(f.mem.Names(), packs[1]), slices.Contains(f.mem.Names(), packs[2])), "false true")
	for _, name := range f.mem.Names() {
		if strings.Contains(string(f.read(name)), "secret2") {
			t.Errorf("%s still has the record", name)
		}
	}
	expect(t, "log files", len(f.files(".wal")), 1)
	f.verify()

	f.write(core.Write{Stream: 1, Road: journaltest.Synced, Trim: 1})
	expect(t, "second purge", fmt.Sprint(purged(interval-1), purged(1), purged(interval)), "false true false")
	f.append(3, journaltest.Synced, 200)
	f.write(core.Write{Stream: 3, Road: journaltest.Synced, Cut: 9}, core.Write{Stream: 4, Road: journaltest.Synced, Install: journaltest.CheckpointAt(1)})
	expect(t, "purge after nothing was deleted", purged(interval), false)
	remove(3)
	expect(t, "purge after the clock went back", fmt.Sprint(purged(-10*interval), purged(interval)), "false true")

	f = newFixture(t)
	f.restart(killed)
	expect(t, "purge of an empty journal", fmt.Sprint(purged(0), purged(interval)), "false false")
}

func TestCleanerStopsIfAnyFileThatIsWrittenHasDisappeared(t *testing.T) {
	f := newFixture(t, func(o *Options) { o.FilesMax = 1 })
	f.append(1, journaltest.Unsynced, 200)
	f.append(2, journaltest.Unsynced, 200)
	f.append(3, journaltest.Unsynced, 200)
	f.checkpoint(3, 1)
	f.append(2, journaltest.Unsynced, 200)
	expect(t, "checks", f.fs.trace(func() { f.ok(f.j.flusher.CheckFiles()) }), "[check wal check seg]")
	f.fs.fail(syscall.EIO, "open seg")
	f.j.Load(core.Load{Stream: 1})
	expect(t, "checks after a failed open", f.fs.trace(func() { f.ok(f.j.flusher.CheckFiles()) }), "[check wal]")
	f.checkReleased()
}
