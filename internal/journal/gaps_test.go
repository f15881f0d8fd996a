package journal

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
)

func TestCorruptEntryInTheLogIsSkippedOnlyOnRequest(t *testing.T) {
	const entries = 3
	for _, restart := range []bool{false, true} {
		for lost := range core.Offset(entries) {
			for field, pos := range map[string]int64{"stream ID": 7, "records": 400} {
				t.Run(fmt.Sprintf("%s of offset %d, restart %v", field, lost, restart), func(t *testing.T) {
					fs, opt := vfs.NewMemFS(), tiny()
					opt.LogBytes = 64 << 10
					j, _ := open(t, fs, opt)
					write := func(w core.Write) {
						w.Stream, w.Road = 3, core.FlushEach
						rejected, err := j.WriteEach([]core.Write{w})
						must(t, rejected, err)
					}
					for i := range core.Index(entries) {
						write(core.Write{Entries: []core.Entry{note(i + 1)}})
					}
					write(core.Write{Checkpoint: &core.Checkpoint{Index: entries, Epoch: 1, Gen: 1, Next: entries}})
					var positions []int64
					if _, err := j.Load(core.Load{Stream: 3, From: lost, Positions: &positions}); err != nil {
						t.Fatal(err)
					}
					name := j.files.PartName(&j.index.GetLocked(3).Parts[0])
					if err := vfs.NewFaultFS(fs).FlipAtRest(name, positions[0]-format.HeaderBytes+pos, 3); err != nil {
						t.Fatal(err)
					}
					if restart {
						j, _ = open(t, fs.Kill(), opt)
					}
					requireReadsStopAt(t, j, lost)
					if es, err := j.Load(core.Load{Stream: 3, BytesMax: 1 << 20, Past: true}); err != nil || len(es) != entries-1 {
						t.Errorf("load that skips corruption: entries %v, %v; want all but one", indexesOf(es), err)
					}
				})
			}
		}
	}
}

func TestCorruptStreamIsReadAcrossCompactionGaps(t *testing.T) {
	f := compactedLog(t, core.Keep{}, "a=1 b=1 a=2 b=2 c=1 c=2")
	expect(t, "records", f.compact(), "2 a=2, 3 b=2, 5 c=2")
	f.addRecords("d=1")
	parts := f.j.index.GetLocked(1).Parts
	last := &parts[len(parts)-1]
	f.corrupt(f.j.files.PartName(last), last.End-1)
	for range 2 {
		if _, _, err := f.load(core.Load{From: 6}); err == nil || f.j.Damage(1) == "" {
			t.Fatalf("load of the corrupt record: %v; want an error, and the stream marked as corrupt", err)
		}
		f.expectLoad(core.Load{From: 0}, "[3]", nil)
		f.expectLoad(core.Load{From: 4}, "[6]", nil)
		f.expectLoad(core.Load{ByStamp: true, Stamp: 1}, "[3]", nil)
	}
}

func TestReadStopsAtACorruptEntryThatRecyclingHasDropped(t *testing.T) {
	f := newFixture(t, largeFiles)
	f.append(1, journaltest.Synced, 200, 200, 200)
	f.checkpoint(1, 3)
	var positions []int64
	f.expectLoad(core.Load{From: 1, Positions: &positions}, "[2]", nil)
	f.corrupt(firstLog, positions[0]+100)
	for _, when := range []string{"before", "after"} {
		if indexes, _, err := f.load(core.Load{From: 1}); err == nil {
			t.Errorf("%s recycling, the load of the corrupt record returns the entries %v", when, indexes)
		}
		f.recycleLog()
	}
}

// requireReadsStopAt checks that loads by offset and by time return the records of stream 3 before a lost one, and fail
// at that one.
func requireReadsStopAt(t *testing.T, j *Journal, lost core.Offset) {
	t.Helper()
	for from := range lost + 1 {
		for _, l := range []core.Load{{From: from}, {ByStamp: true, Stamp: core.Stamp(1001 + from)}} {
			l.Stream, l.BytesMax = 3, 1<<20
			es, err := j.Load(l)
			if failed := core.KindOf(err) == core.Unavailable; len(es) != int(lost-from) || failed != (from == lost) {
				t.Errorf("load of offset %d, by time %v: entries %v, %v; want it to stop at offset %d", from, l.ByStamp, indexesOf(es), err, lost)
			}
		}
	}
}
