package segment_test

import (
	"syscall"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/journaltest/rig"
	"trine/internal/journal/segment"
	"trine/internal/journal/vfs"
)

func TestScannerReturnsWhatTheBuilderWrote(t *testing.T) {
	r := rig.New(t)
	builder := segment.NewBuilder(r.Files, 1, 1000)
	entries := []core.Entry{journaltest.SizedEntry(1, 200, 1), journaltest.SizedEntry(3, 2500, 1)}
	for _, e := range entries {
		h := format.EntryHeader(1, &e, format.FlagCatchUp)
		r.Must(builder.Add(&h, e.Data))
	}
	part, err := builder.Finish()
	r.Must(err)
	journaltest.Expect(t, "flags", part.Flags, format.PartGaps)
	_, file, err := r.Files.Acquire(part.Kind, part.File)
	r.Must(err)
	var scanner segment.Scanner
	scanner.Reset(file, part.Pos, part.End)
	for _, e := range entries {
		frame, err := scanner.Peek()
		r.Must(err)
		journaltest.ExpectBytes(t, "frame", frame, format.AppendEntry(nil, 1, &e, 0))
		scanner.Skip(len(frame))
	}
	journaltest.Expect(t, "position", scanner.Pos, part.End)
}

func TestBuilderKeepsItsFirstError(t *testing.T) {
	r := rig.New(t)
	builder, e := segment.NewBuilder(r.Files, 1, 1000), journaltest.EntriesAt(1)[0]
	h := format.EntryHeader(1, &e, 0)
	r.Faults.Inject(vfs.Fault{Op: vfs.OpCreate, Err: syscall.ENOSPC, Times: 1})
	for range 2 {
		journaltest.ExpectError(t, "Add", builder.Add(&h, e.Data), "no space")
	}
	_, err := builder.Finish()
	journaltest.ExpectError(t, "Finish", err, "no space")
}
