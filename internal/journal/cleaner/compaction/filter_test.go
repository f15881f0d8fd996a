package compaction

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
)

func TestExpiredTombstoneStaysOnlyInTheLastBatch(t *testing.T) {
	e := journaltest.RecordsEntry(1, 0, 1, [2]string{"k", ""})
	h := format.EntryHeader(1, &e, 0)
	c := job{through: 1, end: 1, now: core.Now{Wall: 1000}}
	marked, err := c.filter(&h, e.Data)
	journaltest.ExpectError(t, "first compaction", err, "")
	dropped, _ := c.filter(&h, marked)
	kept, err := c.filterKeepingLast(&h, marked)
	if dropped != nil || kept == nil || err != nil {
		t.Errorf("expired tombstone at the end: filter kept %d bytes, filterKeepingLast %d: %v", len(dropped), len(kept), err)
	}
}
