package reader_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/journaltest/rig"
)

func TestCorruptEntryIsSkippedOnlyOnRequest(t *testing.T) {
	r := rig.New(t)
	r.AddSegment(1, journaltest.EntriesAt(1, 2)...)
	part := &r.Index.GetLocked(1).Parts[0]
	r.Must(r.Faults.FlipAtRest(r.Files.PartName(part), part.Pos+150, 0))
	_, err := r.Reader.Load(core.Load{Stream: 1})
	journaltest.ExpectError(t, "load", err, "batch checksum mismatch")
	journaltest.Expect(t, "corrupt streams", r.Index.CorruptStreams(), []int{1})
	entries, err := r.Reader.Load(core.Load{Stream: 1, Past: true})
	r.Must(err)
	journaltest.Expect(t, "entries after the corruption", entries, journaltest.EntriesAt(2))
}

func TestRecordsOfAMissingSegmentAreOmitted(t *testing.T) {
	r := rig.New(t)
	r.AddSegment(1, journaltest.EntriesAt(1)...)
	r = r.AfterPowerFailure() // closes the segment's file
	part := &r.Index.GetLocked(1).Parts[0]
	r.Must(r.Disk.Remove(r.Files.PartName(part)))
	entries, err := r.Reader.Load(core.Load{Stream: 1, Records: []core.StoredRecord{{Position: part.Pos, Length: 10}}})
	r.Must(err)
	journaltest.Expect(t, "records", len(entries), 0)
}
