package bulk

import (
	"testing"
	"time"
)

func TestBatchGrowsOnlyIfAFullOneIsFastEnough(t *testing.T) {
	for _, c := range []struct {
		name string
		size int
		took time.Duration
		want int
	}{
		{"full, long link", BatchBytes, 100 * time.Millisecond, 2 * BatchBytes},
		{"half full, long link", BatchBytes / 2, 80 * time.Millisecond, 2 * BatchBytes},
		{"full, slow link", BatchBytes, 1100 * time.Millisecond, BatchBytes},
		{"half full, slow link", BatchBytes / 2, 550 * time.Millisecond, BatchBytes},
		{"full, short link", BatchBytes, 10 * time.Millisecond, BatchBytes},
		{"empty", 0, 100 * time.Millisecond, BatchBytes},
	} {
		var s Sizer
		if s.Observe(c.size, c.took); s.Bytes() != c.want {
			t.Errorf("%s: got %d bytes, want %d", c.name, s.Bytes(), c.want)
		}
	}
}
