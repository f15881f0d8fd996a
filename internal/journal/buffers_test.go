package journal

import (
	"runtime"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
)

// TestLargeMessagesGoToDiskInTheSameMemory: four of 4 MiB at a time, by both roads, need no new memory each
// time, and what they needed is given back after smaller ones.
func TestLargeMessagesGoToDiskInTheSameMemory(t *testing.T) {
	const large, times = 4 << 20, 4
	for _, road := range []core.Flush{core.FlushEach, core.FlushLazy} {
		j, _, err := Open(vfs.OSFS(), t.TempDir(), Options{NewDiskID: func() core.DiskID { return 7 }, LargeBytes: 2 * large})
		if err != nil {
			t.Fatal(err)
		}
		next := core.Index(0)
		write := func(n, size int) {
			t.Helper()
			w := core.Write{Stream: 2, Road: road}
			for range n {
				next++
				w.Entries = append(w.Entries, batchEntry(next, core.Offset(next-1), 1, 1, size))
			}
			call := j.WriteEach
			if road == core.FlushLazy {
				call = j.WriteLazy
			}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			refused, err := call([]core.Write{w})
			runtime.ReadMemStats(&after)
			must(t, refused, err)
			if took := after.TotalAlloc - before.TotalAlloc; next > core.Index(n) && took > large/4 {
				t.Errorf("road %d: a write of %d MiB took %d KiB of new memory", road, n*size>>20, took>>10)
			}
		}
		for range times {
			write(4, large)
		}
		if got, err := j.Load(core.Load{Stream: 2, ByIndex: true, Index: next, BytesMax: 1}); err != nil ||
			len(got) != 1 || len(got[0].Data) < large {
			t.Errorf("road %d: the last message reads as %d entries, %v", road, len(got), err)
		}
		for range wal.SmallUsesMax {
			write(1, 100)
		}
		kept := j.unsynced.SegmentBuffer()
		for _, w := range j.synced.Batches() {
			kept = max(kept, w.Cap())
		}
		if kept > wal.SplitBytes {
			t.Errorf("road %d: %d bytes are kept after %d small writes", road, kept, wal.SmallUsesMax)
		}
		if err := j.Close(); err != nil {
			t.Error(err)
		}
	}
}
