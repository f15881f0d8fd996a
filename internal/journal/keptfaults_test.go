package journal

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"
	"syscall"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/cleaner/collect"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
)

// keptOperations prepare a journal whose next cleaning keeps files, or frees them in one of the ways.
var keptOperations = map[string]func(f *fixture){
	"keep": func(f *fixture) {
		f.keepFiles(1, 1, 2)
		f.append(3, journaltest.Synced, 150)
		f.checkpoint(1, 2)
		f.produce(3, 700, 1, 2)
		f.endLog()
		f.produce(3, 700, 1, 2)
		f.endLog()
	},
	"erase": func(f *fixture) {
		f.keepFiles(2, 1, 2)
		f.remove(2)
	},
	"relocate": func(f *fixture) {
		f.keepFiles(2, streamRange(1, 6)...)
		f.clean(1000)
		for _, id := range streamRange(2, 6) {
			f.remove(id)
		}
		f.clean(1000)
	},
}

// checkCleansAfterCrash checks the recovery of a disk, and again after the cleaner has completed the interrupted work there.
func (f *fixture) checkCleansAfterCrash(disk *vfs.MemFS) {
	f.Helper()
	f.checkRecovery(disk.Clone(), true)
	j, _ := open(f.T, disk, f.opt)
	f.ok(j.pipeline.RotateLog())
	j.cleaner.Recycler.ScheduleLogs(j.log.State().Gen)
	f.ok(j.Clean(f.now, 0))
	f.checkRecovery(disk.Crashed(1, 0), true)
}

func TestKeptFilesSurviveACrashAtEachDiskCall(t *testing.T) {
	for name, prepare := range keptOperations {
		t.Run(name, func(t *testing.T) {
			f, seed := newKeepingFixture(t), uint64(0)
			prepare(f)
			f.fs.hook = func(c diskCall) error {
				if !c.modifies() {
					return nil
				}
				f.checkRecovery(f.mem.Clone(), false)
				for range 8 {
					seed++
					f.checkCleansAfterCrash(f.mem.Torn(drawTear(seed)))
				}
				return nil
			}
			f.clean(collect.QuietMs)
			f.fs.heal()
			f.verify()
			if seed == 0 {
				t.Error("the cleaner has changed nothing")
			}
		})
	}
}

func TestChangesWhileFilesAreKeptApplyToTheSpan(t *testing.T) {
	changes := map[string]func(f *fixture){
		"truncate all":  func(f *fixture) { f.write(core.Write{Stream: 1, Road: journaltest.Synced, Cut: 4}) },
		"truncate some": func(f *fixture) { f.write(core.Write{Stream: 1, Road: journaltest.Synced, Cut: 6}) },
		"truncate more": func(f *fixture) { f.write(core.Write{Stream: 1, Road: journaltest.Synced, Cut: 2}) },
		"remove":        func(f *fixture) { f.remove(1) },
		"trim": func(f *fixture) {
			f.write(core.Write{Stream: 1, Road: journaltest.Synced, Checkpoint: journaltest.CheckpointAt(6), Trim: 4})
		},
		"reclaim": func(f *fixture) {
			f.write(core.Write{Stream: 1, Road: journaltest.Synced, Checkpoint: journaltest.CheckpointAt(6),
				Reclaim: &core.Reclaim{Below: 6, Keep: []core.OffsetRange{{From: 0, To: 2}}}})
		},
	}
	for name, change := range changes {
		for _, call := range []string{"create pack", "sync pack", "rename wal"} {
			t.Run(name+" before "+call, func(t *testing.T) {
				f := newKeepingFixture(t)
				f.keepFiles(1, 1)
				f.produce(3, 700, 1)
				f.fs.during(call, func() { change(f) })
				f.recycleLog()
				f.did(f.j.cleaner.Collector.Collect(f.now))
				f.did(f.j.cleaner.Collector.Collect(f.now))
				f.j.files.RemoveObsolete()
				f.verify()
				f.now++ // makes the new entries differ from the truncated ones
				f.keepFiles(1, 1)
				f.verify()
			})
		}
	}
}

func TestStaleSectionIsNotReadAfterATruncation(t *testing.T) {
	f := newKeepingFixture(t)
	f.keepFiles(1, 1, 2)
	f.produce(3, 700, 1, 2)
	f.fs.during("create pack", func() { f.write(core.Write{Stream: 1, Road: journaltest.Synced, Cut: 4}) })
	f.recycleLog()
	f.now++
	f.keepFiles(1, 1, 2)
	expect(t, "layout", f.layout(1), "kept 1-3, kept 4-6")
	f.verify()
}

func TestQueueThatEmptiesWhileItsCopyIsPublishedIsNotCorrupt(t *testing.T) {
	f := newFixture(t)
	f.append(1, journaltest.Synced, 1500)
	f.fs.during("sync pack", func() {
		f.write(core.Write{Stream: 1, Road: journaltest.Synced, Checkpoint: journaltest.CheckpointAt(1), Reclaim: &core.Reclaim{Below: 1}})
	})
	f.recycleLog()
	f.verify()
}

func TestFileThatIsCopiedAfterAnInterruptedJobIsNotTakenForAKeptOne(t *testing.T) {
	f := newKeepingFixture(t)
	f.produce(3, 700, 1)
	f.endLog()
	f.fs.fail(syscall.ENOSPC, "create pack")
	f.clean(1)
	f.fs.heal()
	f.remove(1)
	f.recycleLog()
	f.restart(powerCut)
	expect(t, "kept files", f.j.files.Kept(0, math.MaxUint64), "[]")
}

func TestLostKeptFileIsReportedAndSkipped(t *testing.T) {
	losses := map[string]func(f *fixture, name string){
		"removed": func(f *fixture, name string) { f.ok(f.mem.Remove(name)) },
		"truncated": func(f *fixture, name string) {
			file, err := f.mem.Open(name)
			f.ok(err)
			f.ok(file.Truncate(wal.DataStart))
		},
	}
	for name, lose := range losses {
		for lost := range 3 {
			t.Run(fmt.Sprint(name, " ", lost), func(t *testing.T) {
				f := newKeepingFixture(t)
				f.keepFiles(3, 1)
				f.checkpoint(1, 9)
				f.stop(closed)
				lose(f, f.keptFiles()[lost])
				f.start()
				f.clean(1000)
				expect(t, "the stream is reported without a read", strings.Contains(f.j.Damage(1), format.KeptSuffix), true)
				_, err := f.j.Load(core.Load{Stream: 1, From: core.Offset(3*lost + 1), BytesMax: 1 << 20})
				expectError(t, "load of a lost entry", err, format.KeptSuffix)
				es, err := f.j.Load(core.Load{Stream: 1, BytesMax: 1 << 20, Past: true})
				f.ok(err)
				expect(t, "remaining entries", indexesOf(es), slices.Delete([]core.Index{1, 2, 3, 4, 5, 6, 7, 8, 9}, 3*lost, 3*lost+3))
			})
		}
	}
}

func TestCorruptByteInTheTablesLosesNothing(t *testing.T) {
	f := newKeepingFixture(t)
	f.keepFiles(3, 1, 2)
	name := f.keptFiles()[1]
	b := f.read(name)
	for pos := bytes.LastIndex(b, []byte("TRWE")); pos < len(b); pos++ {
		f.corrupt(name, int64(pos))
		f.checkRecovery(f.mem.Clone(), false)
		f.corrupt(name, int64(pos))
	}
}

func TestCorruptLogFileIsCopiedInsteadOfKept(t *testing.T) {
	f := newKeepingFixture(t)
	f.produce(3, 700, 1, 2)
	f.corrupt(firstLog, f.j.index.GetLocked(1).Parts[1].Pos+20)
	f.recycleLog()
	expect(t, "corrupt streams", f.damaged, []core.StreamID{1})
	expect(t, "layout of the other stream", f.layout(2), "segment 1-3")
}

func TestReadFollowsEntriesThatAreMovedAndErased(t *testing.T) {
	for _, skipCorrupt := range []bool{false, true} {
		f := newKeepingFixture(t)
		keptOperations["relocate"](f)
		f.fs.during("prefetch kept", func() { f.clean(collect.QuietMs) })
		es, err := f.j.Load(core.Load{Stream: 1, BytesMax: 1 << 20, Past: skipCorrupt})
		f.ok(err)
		expect(t, "layout", f.layout(1), "segment 1-6")
		if len(es) == 0 {
			t.Error("the load returns no entries")
		}
		for i, e := range es {
			expect(t, "index", e.Index, i+1)
		}
		expect(t, "entries with skipping", !skipCorrupt || len(es) == 6, true)
		expect(t, "corruption", f.j.Damage(1), "")
	}
}
