package records_test

import "testing"

func TestBatchesAreKeptOnlyWithAReservation(t *testing.T) {
	for limit, wantLoads := range map[int]string{0: "bb", 1: "b"} {
		f := newPaddedFixture(t, 1, 4, 1<<20, 32<<10)
		memory, gate := f.LimitMemory(limit)
		f.source = f.loader.Open(f.r.Base(), f, gate)
		f.take(0)
		f.source.Trim()
		equal(t, "reserved", memory.Total(), limit*len(f.stored[0].Data))
		f.take(1)
		equal(t, "loads", f.loads, wantLoads)
		f.source.Close()
		equal(t, "reserved after closing", memory.Total(), 0)
	}
}
