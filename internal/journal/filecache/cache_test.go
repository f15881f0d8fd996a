package filecache_test

import (
	"testing"

	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/journaltest/rig"
)

func pinNewSegment(r *rig.Rig) *filecache.Handle {
	number, err := r.Files.CreateSegment(1)
	r.Must(err)
	h, _, err := r.Files.Acquire(format.InSegment, number)
	r.Must(err)
	return h
}

func TestObsoleteFileIsRemovedAfterItsLastRelease(t *testing.T) {
	r := rig.New(t)
	h, retained := pinNewSegment(r), pinNewSegment(r)
	r.Files.MarkObsolete(h.ID)
	r.Files.MarkObsolete(retained.ID)
	r.Files.RemoveObsolete()
	journaltest.Expect(t, "pinned file exists", r.Exists(h.Name), true)
	r.Files.Retain(retained)
	r.Files.Release(h, retained)
	journaltest.Expect(t, "released file exists", r.Exists(h.Name), false)
	journaltest.Expect(t, "retained file exists", r.Exists(retained.Name), true)
}

func TestLeastRecentlyUsedFileIsClosed(t *testing.T) {
	r := rig.New(t)
	a, b, c := pinNewSegment(r), pinNewSegment(r), pinNewSegment(r)
	journaltest.Expect(t, "files while all are pinned", r.Files.Len(), 3)
	r.Files.Release(b, a, c)
	journaltest.Expect(t, "idle files", r.Files.Snapshot().Idle, []string{c.Name, a.Name})
}

func TestClosedCacheOpensNoFile(t *testing.T) {
	r := rig.New(t)
	h := pinNewSegment(r)
	r.Files.Close()
	_, err := r.Files.Open(h)
	journaltest.ExpectError(t, "Open", err, "journal is closed")
	journaltest.Expect(t, "open files", len(r.Files.Snapshot().Open), 0)
}
