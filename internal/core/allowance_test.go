package core

import "testing"

func TestStalledConsumersLeaveMemoryForOneThatReads(t *testing.T) {
	const limit, window = 38 << 20, 1 << 20 // as in a container of 512 MiB
	if first := Allowance(0, limit, 0); first < window {
		t.Errorf("the first consumer gets %d bytes, want at least %d", first, window)
	}
	used := 0
	for range 1000 {
		used += Allowance(used, limit, BufferedBytes)
	}
	if used > limit*2/3 {
		t.Errorf("stalled consumers occupy %d of %d bytes, want at most two thirds", used, limit)
	}
	if reader := Allowance(used, limit, 1<<30); reader < window || used+reader > limit {
		t.Errorf("a fast consumer gets %d bytes, want between %d and %d", reader, window, limit-used)
	}
}
