package journal

import (
	"bytes"
	"fmt"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"weak"

	"trine/internal/core"
	"trine/internal/journal/cleaner/compaction"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/recovery"
)

func memoryForKeys(n int) int64 { return int64(n) * compaction.BytesPerKey * keyTableShare }

func TestBatchWithMoreKeysThanFitIsCompactedInParts(t *testing.T) {
	f := compactedLog(t, core.Keep{}, "z=old")
	used, peak := 0, 0
	f.configureCleaner(func(o *Options) {
		o.MemoryBytes = memoryForKeys(3)
		o.CountMemory = func(n int) { used += n; peak = max(peak, used) }
	})
	var records [][2]string
	for i := range 20 {
		records = append(records, [2]string{fmt.Sprint(strings.Repeat("k", 500), i%10), "v"})
	}
	records = append(records, [2]string{"z", ""}) // it must outlast the old value
	f.write(core.Write{Stream: 1, Entries: []core.Entry{journaltest.RecordsEntry(2, 1, f.now, records...)}})
	f.write(core.Write{Stream: 1, Road: journaltest.Synced, Checkpoint: &core.Checkpoint{Index: 2, Next: 22}})
	f.clean(0)
	expect(t, "records", f.offsets(1), "[11 12 13 14 15 16 17 18 19 20 21]")
	expect(t, "peak memory", peak, 3*compaction.BytesPerKey)
	expect(t, "memory afterward", used, 0)
	f.checkInvariants()
}

func TestLogIsRecycledDuringALongCompaction(t *testing.T) {
	f := newFixture(t)
	f.keep(1, core.Keep{Compact: true, SegmentBytes: 1 << 20})
	f.put(1, journaltest.Unsynced, "first", strings.Repeat("v", int(f.opt.LogBytes)))
	f.checkpoint(1, 1)
	f.put(1, journaltest.Synced, "second", strings.Repeat("v", 2000))
	f.endLog()
	f.compact()
	expect(t, "parts", f.layout(1), "segment 1-1, segment 2-2")
	f.verify()
}

func TestSegmentThatIsDeletedDuringACompactionIsNotCorrupt(t *testing.T) {
	f := compactedLog(t, core.Keep{}, "a=1 b=1 c=1 c=2")
	f.fs.during("read seg", func() { f.write(core.Write{Stream: 1, Road: journaltest.Synced, Trim: 2}) })
	f.clean(0)
	expect(t, "damaged streams", f.damaged, "[]")
	expect(t, "records", f.offsets(1), "[3]")
}

func TestRecoveredTailsBeyondTheirShareAreSpilled(t *testing.T) {
	const memory = 16_000
	for _, failure := range []error{nil, syscall.EIO} {
		spilled := map[*byte]bool{}
		f := newFixture(t, func(o *Options) {
			o.MemoryBytes = memory
			o.Spill = func(data [][]byte) error {
				for i := 0; i < len(data) && failure == nil; i++ {
					data[i] = bytes.Clone(data[i])
					spilled[&data[i][0]] = true
				}
				return failure
			}
		})
		for id := core.StreamID(1); id <= 20; id++ {
			f.append(id, writePaths[id%2], 300, 900, 300)
		}
		f.restart(killed)
		resident := 0
		for _, r := range f.report.Streams {
			expect(t, "entries", len(r.Tail), 3)
			f.ok(f.model(r.Stream).check(f.j, &r, false))
			for _, e := range r.Tail {
				if !spilled[&e.Data[0]] {
					resident += len(e.Data)
				}
			}
		}
		if limit := memory/recovery.TailsShare + memory/logFileShare; failure == nil && resident > limit {
			t.Errorf("%d bytes are in memory, want at most %d", resident, limit)
		}
	}
}

func TestJournalDoesNotKeepRecoveredTails(t *testing.T) {
	f := newFixture(t)
	f.append(1, journaltest.Synced, 1000)
	f.restart(killed)
	data := weak.Make(&f.report.Streams[0].Tail[0].Data[0])
	f.report.Streams = nil
	runtime.GC()
	expect(t, "the tail was freed", data.Value() == nil, true)
	f.verify()
}
