package journal

import (
	"math/rand/v2"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
	"trine/tests/support/testsize"
)

// staleBlocks are possible contents of free blocks: arbitrary bytes, and the log of a deleted data directory.
var staleBlocks = [][]byte{[]byte("stale"), journaltest.Sealed(wal.FileHeaderBytes, "TRWF\x02", [3]byte{}, 99, 50, 1)}

// drawTear returns a kind of power failure.
func drawTear(seed uint64) vfs.Tear {
	rng := rand.New(rand.NewPCG(seed, 0))
	tear := vfs.Tear{Seed: seed, KeptPercent: []int{0, 30, 60, 80, 90, 95}[rng.IntN(6)],
		UnitBytes: []int64{512, 4096}[rng.IntN(2)], KeepSize: rng.IntN(2) == 0}
	switch rng.IntN(4) {
	case 0:
		tear.Stale = staleBlocks[rng.IntN(len(staleBlocks))]
	case 1:
		tear.SameBoot = true
	}
	return tear
}

// corruptionWarnings returns the warnings that a node logs as corruption.
func corruptionWarnings(report *core.DiskReport) []string {
	return slices.DeleteFunc(slices.Clone(report.Damage), IsTornWrite)
}

// Each process writes entries of its own epoch, with several writes to a flush. The writes have equal sizes, so one that
// an earlier process has left in a file fits after those of the next.
func TestRepeatedPowerFailuresNeitherLoseNorReviveLogWrites(t *testing.T) {
	for seed := range testsize.Pick[uint64](200, 600) {
		rng := rand.New(rand.NewPCG(seed, 1))
		f := newFixture(t, func(o *Options) { o.LogGrowBytes, o.LogFiles = int64(seed%2)*16<<10, 3 })
		size := 300 + rng.IntN(1500)
		f.append(1, journaltest.Synced, 200)
		if seed%3 > 0 {
			f.recycleLog()
		}
		written := slices.Clone(f.model(1).entries)
		for epoch := core.Epoch(2); epoch < 8; epoch++ {
			flushed, tear := len(written), drawTear(rng.Uint64())
			var disk *vfs.MemFS
			f.fs.hook = func(diskCall) error {
				if disk == nil && rng.IntN(12) == 0 {
					disk = f.mem.Torn(tear)
				}
				return nil
			}
			for n := 1 + rng.IntN(4); n > 0 && disk == nil; n-- {
				written = append(written, batchEntry(core.Index(len(written)+1), core.Offset(len(written)), epoch, 1, size))
				batch := &wal.Batch{}
				batch.Reset()
				batch.AddEntry(1, &written[len(written)-1], 0)
				f.ok(f.j.log.Append(batch))
				if rng.IntN(4) == 0 {
					f.ok(f.j.log.Sync(batch.Seq))
					if disk == nil {
						flushed = len(written)
					}
				}
			}
			if disk == nil {
				disk = f.mem.Torn(tear)
			}
			f.mem = disk
			f.start()
			got := f.report.Streams[0]
			same := func(a, b core.Entry) bool { return journaltest.SameEntry(&a, &b) }
			if n := len(got.Tail); n < flushed || n > len(written) || !slices.EqualFunc(got.Tail, written[:n], same) || got.Damage != "" {
				t.Fatalf("seed %d, epoch %d: recovered %d entries with the damage %q, want the first %d to %d that were written",
					seed, epoch, n, got.Damage, flushed, len(written))
			}
			written = written[:len(got.Tail)]
			warnings := corruptionWarnings(f.report)
			if rng.IntN(4) == 0 {
				f.restart(closed)
				warnings = append(warnings, f.report.Damage...)
			}
			if len(warnings) > 0 {
				t.Fatalf("seed %d, epoch %d: recovery reports %q", seed, epoch, warnings)
			}
		}
	}
}

// The trailer of a write for many streams fills whole sectors, so it can be the only part of a flush that is lost.
func TestTornTrailerDoesNotHideTheNextWrite(t *testing.T) {
	f := newFixture(t, largeFiles)
	first := &wal.Batch{}
	first.Reset()
	for id := range core.StreamID(150) {
		first.AddEntry(id+2, &journaltest.EntriesAt(1)[0], 0)
	}
	large := journaltest.SizedEntry(1, 5000, 0) // so that the next entry joins its part
	first.AddEntry(1, &large, 0)
	f.ok(f.j.log.Append(first))
	second := f.unflushedWrite(1, 2)
	f.overwrite(firstLog, second.Pos&^511-512, make([]byte, 512))
	for _, warnings := range []int{1, 0} {
		f.restart(powerCut)
		expect(t, "damage", f.j.Damage(1), "")
		expect(t, "entries", f.indexes(1), []core.Index{1, 2})
		expect(t, "warnings", len(f.report.Damage), warnings)
		expect(t, "warnings about corruption", corruptionWarnings(f.report), []string{})
	}
}

// Without a reboot, recovery recognizes a torn frame only by a sector of zeros.
func TestTornLargeEntryIsNotTakenForCorruption(t *testing.T) {
	f := newFixture(t, largeFiles, func(o *Options) { o.LargeBytes = 2048 })
	f.append(1, journaltest.Unsynced, 70_000)
	for seed := range uint64(100) {
		_, report := open(t, f.mem.Torn(vfs.Tear{Seed: seed, KeptPercent: 99, UnitBytes: 512, SameBoot: true}), f.opt)
		expect(t, "damage", report.Streams[0].Damage, "")
	}
}

// If a file could have writes without their header, the next process would use the same generation again.
func TestDiscardedWriteInAReusedLogFileStaysDiscarded(t *testing.T) {
	for seed := range uint64(40) {
		f := newFixture(t)
		f.append(1, journaltest.Synced, 200)
		f.recycleLog()
		f.restart(closed)
		f.unflushedWrite(1, 2)
		f.unflushedWrite(1, 3)
		f.mem = f.mem.Torn(vfs.Tear{Seed: seed, KeptPercent: 50, UnitBytes: 4096})
		f.start()
		next := lastIndex(&f.report.Streams[0]) + 1
		f.ok(f.j.log.Sync(f.unflushedWrite(1, next).Seq))
		expect(t, "last index", lastIndex(f.afterPowerCut(1)), next)
	}
}
