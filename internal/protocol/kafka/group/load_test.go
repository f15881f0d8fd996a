package group

import (
	"fmt"
	"runtime"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/statemachine"
)

func TestLoadedOffsetsDoNotReferToTheirRecords(t *testing.T) {
	var inTransaction record.Header
	inTransaction.SetTransaction(7, 0)
	for _, h := range []*record.Header{{}, &inTransaction} {
		c, p := New(Config{}), place{"orders", 3}
		r := offsetRecord("billing", p, &offset{at: 5, metadata: "note", expires: -1}, 0)
		c.Apply(h, 0, &r)
		clear(r.Key)
		clear(r.Value)
		c.End(statemachine.Ending{Producer: 7, Commit: true})
		if g := c.get("billing"); g == nil || g.offsets[p].at != 5 || g.offsets[p].metadata != "note" {
			t.Errorf("transactional %v: got the group %+v", h.Transactional(), g)
		}
	}
}

func TestReplacingAnOffsetAllocatesNothing(t *testing.T) {
	c, h := New(Config{}), &record.Header{}
	r := offsetRecord("billing", place{"orders", 3}, &offset{at: 5, expires: -1}, 0)
	if n := testing.AllocsPerRun(100, func() { c.Apply(h, 0, &r) }); n != 0 {
		t.Errorf("got %v allocations", n)
	}
}

// BenchmarkLoad loads one of 16 partitions of a cluster with 50,000 groups, each of which has committed 12 offsets 8 times.
func BenchmarkLoad(b *testing.B) {
	const groups, offsets, commits = 50_000 / 16, 12, 8
	var batches [][]byte
	for i := range groups * commits {
		var builder record.Builder
		builder.Reset(0, 0, 0)
		for p := range int32(offsets) {
			builder.Add(new(offsetRecord(fmt.Sprint("group-", i%groups), place{"orders", p}, &offset{expires: -1}, 0)))
		}
		batches = append(batches, builder.Finish())
	}
	b.SetBytes(int64(len(batches) * len(batches[groups-1])))
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	var runner *statemachine.Runner
	var coder record.Coder
	for b.Loop() {
		runner = statemachine.NewRunner(New(Config{}))
		for _, batch := range batches {
			if err := runner.Load(&coder, batch, 0, offsets); err != nil {
				b.Fatal(err)
			}
		}
		runner.Lead(core.Now{})
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/groups, "B/group")
	runtime.KeepAlive(runner)
	runtime.KeepAlive(batches)
}
