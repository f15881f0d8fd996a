package journal

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
)

// A stream whose segment was closed by age can begin another one while the cleaner flushes other streams.
func TestCheckpointWaitsForASegmentThatBeganDuringTheFlush(t *testing.T) {
	mem := vfs.NewMemFS()
	fs := vfs.NewFaultFS(mem)
	w := &slowWriter{t: t, road: core.FlushLazy, now: 1e9}
	w.j, _ = open(t, fs, Options{NewDiskID: func() core.DiskID { return 7 }, ReserveBytes: 1})
	checkpoint := func() {
		w.write(core.Write{Checkpoint: &core.Checkpoint{Index: w.last, Next: core.Offset(w.last)}})
	}
	w.write(core.Write{Keep: &core.Keep{SegmentMs: 1000}})
	w.put("k", "first")
	w.run(10, "")
	if w.j.index.GetLocked(3).OpenSegment(false) != nil {
		t.Fatalf("the segment is still open%s", dump(w.j))
	}
	checkpoint()
	refused, err := w.j.WriteLazy([]core.Write{{Stream: 4, Entries: []core.Entry{batchEntry(1, 0, 1, 1, 10)},
		Checkpoint: &core.Checkpoint{Index: 1, Next: 1}}})
	must(t, refused, err)
	fs.Inject(vfs.Fault{Op: vfs.OpSync, Name: ".seg", Times: 1, Delay: func() {
		w.put("k", "second")
		checkpoint()
	}})

	for step, want := range []int{1, 2} {
		if _, err := w.j.flusher.FlushDue(w.now, false); err != nil {
			t.Fatal(err)
		}
		j, _ := open(t, mem.Crashed(1, 0), Options{ReserveBytes: 1})
		if cp, records := j.index.GetLocked(3).Checkpoint.Index, len(keysOf(t, j, 3)); int(cp) != want || records != want {
			t.Fatalf("power cut after step %d: checkpoint at %d and %d records, want %d of both", step, cp, records, want)
		}
	}
}

func TestCheckpointWaitsForEntriesThatReplaceTheFlushedOnes(t *testing.T) {
	f := newFixture(t)
	f.append(1, journaltest.Unsynced, 200, 200, 200)
	f.write(core.Write{Stream: 1, Checkpoint: journaltest.CheckpointAt(1)})
	f.fs.during("sync seg", func() {
		defer suspendFlushes(f.j)()
		f.write(core.Write{Stream: 1, Cut: 2})
		w := f.appending(1, journaltest.Unsynced, 300)
		w.Checkpoint = journaltest.CheckpointAt(2)
		f.write(w)
	})
	f.did(f.j.flusher.FlushDue(f.now, false))
	f.verify()
}
