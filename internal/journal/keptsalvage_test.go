package journal

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
)

// Recovery keeps unreferenced segments while anything is corrupt, because a manual repair may need them.
func TestIntactRecordsOutlastALostPackDirectory(t *testing.T) {
	for name, newFixture := range map[string]func(*testing.T, ...func(*Options)) *fixture{"copied": newFixture, "kept": newKeepingFixture} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			for range 3 {
				f.produce(3, 700, 1)
				f.endLog()
			}
			f.recycleLog()
			f.checkpoint(1, 9)
			f.stop(closed)
			for _, name := range f.files(format.DirectoryCopySuffix) {
				f.ok(f.mem.Remove(name))
			}
			for _, name := range f.files(".pack") {
				f.overwrite(name, format.FileHeaderBytes, make([]byte, len(f.read(name))-format.FileHeaderBytes))
			}
			dataFiles := func() int { return len(f.keptFiles()) + len(f.files(".seg")) }
			before := dataFiles()
			f.unchecked = true
			f.start()
			expect(t, "the stream is reported as corrupt", f.j.Damage(1) != "", true)
			f.clean(1000)
			expect(t, "files with intact records", dataFiles(), before)
		})
	}
}

func TestCorruptLogFileDoesNotPreventKeepingEarlierOnes(t *testing.T) {
	f := newKeepingFixture(t)
	for range 4 {
		f.produce(3, 700, 1)
		f.endLog()
	}
	f.produce(3, 700, 1, 2)
	f.corrupt(f.j.log.Active().Name, f.j.index.GetLocked(2).Parts[1].Pos+20)
	f.recycleLog()
	expect(t, "intact files that are kept", len(f.keptFiles()), 4)
}

func TestReclaimAndTruncationDuringAJobAreNotCorruption(t *testing.T) {
	for name, newFixture := range map[string]func(*testing.T, ...func(*Options)) *fixture{"copied": newFixture, "kept": newKeepingFixture} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.produce(3, 700, 1, 2)
			f.fs.during("create pack", func() {
				f.write(core.Write{Stream: 1, Road: journaltest.Synced, Checkpoint: journaltest.CheckpointAt(2), Reclaim: &core.Reclaim{Below: 2}})
				f.fs.during("sync pack", func() { f.write(core.Write{Stream: 1, Road: journaltest.Synced, Cut: 3}) })
			})
			f.recycleLog()
			f.remove(2)
			f.clean(1000)
			f.restart(killed)
			expect(t, "corruption", f.j.Damage(1), "")
		})
	}
}
