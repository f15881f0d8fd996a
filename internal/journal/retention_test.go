package journal

import (
	"bytes"
	"fmt"
	"path"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
)

// slowWriter writes to stream 3 of a journal with the default sizes, on a simulated clock.
type slowWriter struct {
	t    *testing.T
	fs   *vfs.MemFS
	j    *Journal
	road core.Flush
	now  core.Stamp
	last core.Index
}

func onBothWritePaths(t *testing.T, name string, keep core.Keep, test func(*slowWriter)) {
	for road, roadName := range map[core.Flush]string{core.FlushLazy: "unsynced", core.FlushEach: "synced"} {
		t.Run(name+"/"+roadName, func(t *testing.T) {
			w := &slowWriter{t: t, fs: vfs.NewMemFS(), road: road, now: 1e9}
			w.open()
			w.write(core.Write{Keep: &keep})
			test(w)
		})
	}
}

func (w *slowWriter) open() {
	w.j, _ = open(w.t, w.fs, Options{NewDiskID: func() core.DiskID { return 7 }, ReserveBytes: 1})
}

func (w *slowWriter) write(x core.Write) {
	x.Stream = 3
	write := w.j.WriteLazy
	if w.road == core.FlushEach {
		write = w.j.WriteEach
	}
	refused, err := write([]core.Write{x})
	must(w.t, refused, err)
}

func (w *slowWriter) put(key, value string) {
	w.last++
	w.write(core.Write{Entries: []core.Entry{journaltest.RecordsEntry(w.last, core.Offset(w.last-1), w.now, [2]string{key, value})}})
}

// run advances the clock. Every five seconds it writes a record if filler is not empty, makes a
// checkpoint, and runs the cleaner.
func (w *slowWriter) run(seconds int, filler string) {
	for range seconds / 5 {
		if w.now += 5000; filler != "" {
			w.put("filler", filler)
		}
		w.write(core.Write{Checkpoint: &core.Checkpoint{Index: w.last, Next: core.Offset(w.last)}})
		if err := w.j.Clean(w.now, 0); err != nil {
			w.t.Fatal(err)
		}
	}
}

func (w *slowWriter) wantReadable(text string, want bool) {
	w.t.Helper()
	if got := strings.Contains(fmt.Sprint(keysOf(w.t, w.j, 3)), text); got != want {
		w.t.Fatalf("%q readable = %v, want %v%s", text, got, want, dump(w.j))
	}
}

func (w *slowWriter) wantOnDisk(text string, want bool) {
	w.t.Helper()
	var files []string
	for _, dir := range []string{vfs.LogDir, vfs.PackDir, vfs.SegmentDir} {
		names, err := w.fs.List(path.Join("d", dir))
		if err != nil {
			w.t.Fatal(err)
		}
		for _, name := range names {
			b, err := vfs.ReadFile(w.fs, path.Join("d", dir, name), 1<<30)
			if err != nil {
				w.t.Fatal(err)
			}
			if bytes.Contains(b, []byte(text)) {
				files = append(files, name)
			}
		}
	}
	if (len(files) > 0) != want {
		w.t.Fatalf("files with %q: %v, want any = %v", text, files, want)
	}
}

// fillers cover an idle stream, records that each become a part of the log, and records that join one.
var fillers = map[string]string{"idle": "", "small": "x", "large": strings.Repeat("x", 600)}

func TestRetentionRemovesRecordsOfSlowStreamsFromDisk(t *testing.T) {
	for name, filler := range fillers {
		// The longer retention moves the record to a pack or a segment before it expires.
		for _, seconds := range []int{60, 1200} {
			onBothWritePaths(t, fmt.Sprint(name, seconds), core.Keep{MsMax: int64(seconds) * 1000}, func(w *slowWriter) {
				w.j.index.SetNeedsPurgeLocked(true) // as if another stream had been deleted
				w.put("k", "secret"+filler)
				w.run(seconds-5, filler)
				w.wantReadable("secret", true)
				w.wantOnDisk("secret", true)
				w.run(max(seconds/4, 30)+20, filler)
				w.wantReadable("secret", false)
				w.run(610, filler)
				w.wantOnDisk("secret", false)
			})
		}
	}
}

func TestRetentionOfRestoredRecordsCountsFromTheRestore(t *testing.T) {
	const restoredAfter = 300 // seconds
	onBothWritePaths(t, "restored", core.Keep{MsMax: 60_000, RestoredAt: 1e9 + restoredAfter*1000}, func(w *slowWriter) {
		w.put("k", "old")
		w.run(restoredAfter+55, "x")
		w.wantReadable("old", true)
		if err := w.j.Close(); err != nil {
			w.t.Fatal(err)
		}
		w.open()
		if got := w.j.index.GetLocked(3).Retention.RestoredAt; got != 1e9+restoredAfter*1000 {
			w.t.Fatalf("after a restart, the time of the restore is %d", got)
		}
		w.write(core.Write{Keep: w.j.index.GetLocked(3).Retention})
		w.run(60, "x")
		w.wantReadable("old", false)
	})
}

func TestMaxCompactionLagRemovesDeletedValuesFromDisk(t *testing.T) {
	for name, filler := range fillers {
		onBothWritePaths(t, name, core.Keep{Compact: true, DirtyRatio: 0.99, TombstoneMs: 1000}, func(w *slowWriter) {
			w.j.SetLocalRules(3, core.LocalRules{MaxCompactionLagMs: 20_000})
			w.put("kept", strings.Repeat("v", 50_000)) // so that the dirty ratio is not reached again
			w.put("k", "secret")
			w.run(120, filler)
			w.wantReadable("secret", true)
			w.put("k", "")
			w.run(100, filler)
			w.wantReadable("secret", false)
			w.run(610, filler)
			w.wantOnDisk("secret", false)
			w.fs = w.fs.Crash(1, 0)
			w.open()
			w.wantReadable("kept=v", true)
		})
	}
}

func TestSegmentAgeStartsCompactionOfSlowStreams(t *testing.T) {
	keep := core.Keep{Compact: true, SegmentMs: 2000, CompactLagMs: 120_000, DirtyRatio: 0.01}
	for name, filler := range fillers {
		onBothWritePaths(t, name, keep, func(w *slowWriter) {
			w.put("k", "old")
			w.put("k", "new")
			w.run(115, filler)
			w.wantReadable("k=old", true)
			w.run(90, filler)
			w.wantReadable("k=old", false)
			w.wantReadable("k=new", true)
		})
	}
}

func TestCompactionKeepsTheLastBatch(t *testing.T) {
	onBothWritePaths(t, "tombstone", core.Keep{Compact: true, SegmentMs: 2000}, func(w *slowWriter) {
		w.put("k", "old")
		w.put("k", "")
		w.run(90, "")
		w.wantReadable("k=old", false)
		w.wantReadable("1 k=", true)
	})
}

func TestRemovedStreamLeavesDiskAfterRestart(t *testing.T) {
	onBothWritePaths(t, "remove", core.Keep{}, func(w *slowWriter) {
		w.put("k", "secret")
		w.wantOnDisk("secret", true)
		w.write(core.Write{Remove: true})
		w.fs = w.fs.Crash(1, 0)
		w.open()
		for range 2 {
			if err := w.j.Clean(w.now, 0); err != nil {
				w.t.Fatal(err)
			}
			w.now += 600_000
		}
		w.wantOnDisk("secret", false)
	})
}

func TestFlushLimitsBoundWhatAPowerCutLoses(t *testing.T) {
	for _, c := range []struct {
		rules  core.LocalRules
		passed core.Stamp
		want   int
	}{
		{core.LocalRules{}, 500, 0},
		{core.LocalRules{FlushRecords: 3}, 500, 6},
		{core.LocalRules{FlushMs: 500}, 499, 0},
		{core.LocalRules{FlushMs: 500}, 500, 7},
	} {
		w := &slowWriter{t: t, fs: vfs.NewMemFS(), road: core.FlushLazy, now: 1e9}
		w.open()
		w.j.SetLocalRules(3, c.rules)
		if err := w.j.FlushOverdue(w.now); err != nil {
			t.Fatal(err)
		}
		for range 7 {
			w.put("k", "v")
		}
		if err := w.j.FlushOverdue(w.now + c.passed); err != nil {
			t.Fatal(err)
		}
		w.fs = w.fs.Crash(1, 0)
		w.open()
		if got := len(keysOf(t, w.j, 3)); got != c.want {
			t.Errorf("%+v after %d ms: %d of 7 records survive, want %d", c.rules, c.passed, got, c.want)
		}
	}
}

func TestPowerCutDoesNotMoveTheEndBeforeATrim(t *testing.T) {
	fs := vfs.NewMemFS()
	j, _ := open(t, fs, tiny())
	refused, err := j.WriteLazy([]core.Write{
		{Stream: 3, Road: core.FlushLazy, Entries: []core.Entry{batchEntry(1, 0, 1, 5, 10)}},
		{Stream: 3, Road: core.FlushLazy, Trim: 5},
	})
	must(t, refused, err)

	_, report := open(t, fs.Crash(1, 0), tiny())
	if len(report.Streams) != 1 {
		t.Fatalf("recovered %d streams, want 1", len(report.Streams))
	}
	if s := report.Streams[0]; s.Start != 5 || len(s.Tail) != 1 {
		t.Errorf("recovered start %d and %d entries, want start 5 and the entry that ends there", s.Start, len(s.Tail))
	}
}
