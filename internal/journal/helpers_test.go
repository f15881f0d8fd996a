package journal

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
	"trine/internal/journal/writer"
)

// tiny makes everything that grows end soon, so that small tests reach all of it.
func tiny() Options {
	return Options{NewDiskID: func() core.DiskID { return 7 }, LogBytes: 16 << 10, LogFiles: 1,
		SegmentBytes: 4 << 10, SmallBytes: 1 << 10, ReserveBytes: 1, FilesMax: 2, PurgeMs: 90_000}
}

func batchEntry(i core.Index, base core.Offset, epoch core.Epoch, n int32, size int) core.Entry {
	return core.Entry{Index: i, Epoch: epoch, Gen: 1, Kind: core.EntryBatch, Base: base, Count: n,
		Data: journaltest.BatchOf(base, epoch, n, size, core.Stamp(1000+i))}
}

func open(t testing.TB, fs vfs.FS, opt Options) (*Journal, *core.DiskReport) {
	t.Helper()
	j, r, err := Open(fs, "d", opt)
	if err == nil {
		err = j.checkAll()
	}
	if err != nil {
		t.Fatal(err)
	}
	return j, r
}

func must(t testing.TB, refused []writer.Rejection, err error) {
	t.Helper()
	if err != nil || len(refused) > 0 {
		t.Fatalf("write: %v, refused %v", err, refused)
	}
}

// cleanStep runs each stage of the cleaner once.
func cleanStep(j *Journal, now core.Stamp, budget int64) (bool, error) {
	return j.cleaner.Step(now, budget)
}

// loadAll reads a stream by index, in small pieces.
func loadAll(j *Journal, s core.StreamID) ([]core.Entry, error) {
	var all []core.Entry
	for next := core.Index(0); ; {
		es, err := j.Load(core.Load{Stream: s, ByIndex: true, Index: next, BytesMax: 900})
		if err != nil || len(es) == 0 {
			return all, err
		}
		for _, e := range es {
			if e.Index < next {
				return all, fmt.Errorf("load from %d gives %d", next, e.Index)
			}
			all = append(all, e)
			next = e.Index + 1
		}
	}
}

func writesText(ws []core.Write) string {
	var b strings.Builder
	for i := range ws {
		w := &ws[i]
		fmt.Fprintf(&b, "[%d road %d", w.Stream, w.Road)
		if w.Remove {
			b.WriteString(" remove")
		}
		if w.Install != nil {
			fmt.Fprintf(&b, " install %d next %d above %d", w.Install.Index, w.Install.Next, w.Above)
		}
		if w.Cut != 0 {
			fmt.Fprintf(&b, " cut %d", w.Cut)
		}
		if n := len(w.Entries); n > 0 {
			fmt.Fprintf(&b, " entries %d-%d fill %v anew %v", w.Entries[0].Index, w.Entries[n-1].Index, w.Fill, w.Anew)
		}
		if w.State != nil {
			fmt.Fprintf(&b, " state %v", *w.State)
		}
		if w.Checkpoint != nil {
			fmt.Fprintf(&b, " checkpoint %d next %d", w.Checkpoint.Index, w.Checkpoint.Next)
		}
		if w.Trim != 0 {
			fmt.Fprintf(&b, " trim %d", w.Trim)
		}
		if w.Reclaim != nil {
			fmt.Fprintf(&b, " reclaim %v", *w.Reclaim)
		}
		b.WriteString("] ")
	}
	return b.String()
}

// dump draws what a journal remembers, for messages.
func dump(j *Journal) string {
	var b strings.Builder
	for _, id := range j.index.IDsLocked() {
		s := j.index.GetLocked(id)
		fmt.Fprintf(&b, "\nstream %d road %d known %v removed %v start %d last %d checkpoint %d at %+v "+
			"home %d skip %d damage %q", id, s.Path, s.Stored, s.Removed, s.Start, s.Last, s.Checkpoint.Index, s.CheckpointAt,
			s.LastPack, s.PackedSeq, s.Corruption)
		for _, p := range s.Parts {
			fmt.Fprintf(&b, "\n  %+v", p)
		}
		for _, p := range s.CatchUp {
			fmt.Fprintf(&b, "\n  fill %+v", p)
		}
	}
	return b.String()
}

var expect, expectError = journaltest.Expect, journaltest.ExpectError
