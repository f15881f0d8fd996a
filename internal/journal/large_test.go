package journal

import (
	"syscall"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

const largeTestBytes = 2000

func openForLarge(t *testing.T) (*vfs.MemFS, *vfs.FaultFS, *Journal) {
	mem, opt := vfs.NewMemFS(), tiny()
	opt.LargeBytes = largeTestBytes
	fs := vfs.NewFaultFS(mem)
	j, _ := open(t, fs, opt)
	return mem, fs, j
}

func syncedWrite(s core.StreamID, es ...core.Entry) []core.Write {
	return []core.Write{{Stream: s, Road: core.FlushEach, Entries: es}}
}

func TestLargeEntryBypassesTheLogAndSurvivesAPowerFailure(t *testing.T) {
	mem, fs, j := openForLarge(t)
	es := []core.Entry{numbered(1, 10), numbered(2, 10), numbered(3, 5*largeTestBytes), numbered(4, 10)}
	refused, err := j.WriteEach(syncedWrite(1, es[0]))
	must(t, refused, err)

	finish := blockedWrite(t, fs, vfs.OpSync, j.NewLargeWriter(), syncedWrite(1, es[1:3]...))
	refused, err = j.WriteEach(syncedWrite(2, numbered(1, 10)))
	must(t, refused, err)
	checkRecovered(t, mem.Crashed(1, 0), es[:1])
	finish()
	checkRecovered(t, mem.Crashed(1, 0), es[:3])

	refused, err = j.WriteEach(syncedWrite(1, es[3]))
	must(t, refused, err)
	checkRecovered(t, mem.Crashed(1, 0), es)
	if logged := j.Stats().LogBytes; logged >= largeTestBytes {
		t.Errorf("%d bytes were written to the log", logged)
	}
}

func TestRefusedLargeWriteLeavesNoSegment(t *testing.T) {
	for _, full := range []string{".seg", ".wal"} {
		mem, fs, j := openForLarge(t)
		w, es := j.NewLargeWriter(), []core.Entry{numbered(1, 10), numbered(2, 3*largeTestBytes)}
		refused, err := w.Write(syncedWrite(1, es[0]))
		must(t, refused, err)
		fs.Inject(vfs.Fault{Op: vfs.OpWrite, Name: full, Times: 1, Err: syscall.ENOSPC})
		if refused, err = w.Write(syncedWrite(1, es[1])); err != nil || len(refused) != 1 || core.KindOf(refused[0].Err) != core.Full {
			t.Fatalf("no space for %s: %v, refused %v", full, err, refused)
		}
		if names, _ := mem.List("d/" + vfs.SegmentDir); len(names) > 0 {
			t.Errorf("no space for %s: segments %v remain", full, names)
		}
		refused, err = w.Write(syncedWrite(1, es[1]))
		must(t, refused, err)
		checkRecovered(t, mem.Crashed(1, 0), es)
	}
}

func TestLargeWriteSurvivesTheCleanupOfItsRemovedStream(t *testing.T) {
	_, fs, j := openForLarge(t)
	for _, ws := range [][]core.Write{syncedWrite(1, numbered(1, 10)), {{Stream: 1, Road: core.FlushEach, Remove: true}}} {
		refused, err := j.WriteEach(ws)
		must(t, refused, err)
	}
	finish := blockedWrite(t, fs, vfs.OpSync, j.NewLargeWriter(), syncedWrite(1, numbered(1, 3*largeTestBytes)))
	for _, now := range []core.Stamp{1, 100_000} { // the second call purges the log
		must(t, nil, j.Clean(now, 0))
	}
	finish()
	if es, err := loadAll(j, 1); err != nil || len(es) != 1 {
		t.Fatalf("loaded %d entries, want 1: %v", len(es), err)
	}
}

func TestLogWriteIsRefusedIfAnyOfItsPiecesFillsTheDisk(t *testing.T) {
	es := []core.Entry{numbered(1, 10), numbered(2, 70_001), numbered(3, 10), numbered(4, 70_002)}
	for piece := range 5 {
		mem, opt := vfs.NewMemFS(), tiny()
		opt.LogBytes, opt.LargeBytes = 1<<20, 1<<20
		fs := vfs.NewFaultFS(mem)
		j, _ := open(t, fs, opt)
		refused, err := j.WriteEach(syncedWrite(1, es[0]))
		must(t, refused, err)

		fs.Inject(vfs.Fault{Op: vfs.OpWrite, Name: ".wal", After: piece, Times: 1, Err: syscall.ENOSPC})
		refused, err = j.WriteEach(syncedWrite(1, es[1:]...))
		if err != nil || len(refused) != 1 {
			t.Fatalf("piece %d: refused %v, error %v; want one refusal", piece, refused, err)
		}
		checkRecovered(t, mem.Crashed(1, 0), es[:1])
		refused, err = j.WriteEach(syncedWrite(1, es[1:]...))
		must(t, refused, err)
		checkRecovered(t, mem.Crashed(1, 0), es)
	}
}
