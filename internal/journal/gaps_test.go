package journal

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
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
