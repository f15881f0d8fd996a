package model

import (
	"testing"

	"trine/internal/core"
)

func TestBatchReusesRecordsWithinItsLimit(t *testing.T) {
	var b batch
	record := core.Record{Value: []byte("body")}
	fill := func(n int) *group {
		g := b.newGroup()
		for g.records = b.newRecords(record); len(g.records) < n; {
			g.records = append(g.records, record)
		}
		return g
	}
	if b.release(fill(1)); len(b.spare) > 0 {
		t.Error("the memory of a single record was kept")
	}
	if n := testing.AllocsPerRun(10, func() { b.release(fill(50)) }); n > 0 {
		t.Errorf("%v allocations for each append, want 0", n)
	}
	var inFlight []*group
	for range spareRecordsMax / 20 {
		inFlight = append(inFlight, fill(50))
	}
	if &inFlight[0].records[0] == &inFlight[1].records[0] {
		t.Error("two appends in flight share their records")
	}
	for _, g := range inFlight {
		b.release(g)
	}
	kept := 0
	for _, records := range b.spare {
		if kept += cap(records); records[:1][0].Value != nil {
			t.Error("a spare record refers to its message")
		}
	}
	if kept == 0 || kept > spareRecordsMax {
		t.Errorf("%d spare records, want 1 to %d", kept, spareRecordsMax)
	}
}
