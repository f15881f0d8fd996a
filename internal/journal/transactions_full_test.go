//go:build full

package journal

import (
	"fmt"
	"testing"

	"trine/internal/core"
)

// TestAbortedTransactionsLeaveNothing: neither their records nor their markers, and no list of them.
func TestAbortedTransactionsLeaveNothing(t *testing.T) {
	w := newTransacted(t, core.Keep{Compact: true, SegmentBytes: 4000, TombstoneMs: 60_000})
	bytes := func() (n int64) {
		for i := range w.j.index.GetLocked(3).Parts {
			n += w.j.index.GetLocked(3).Parts[i].Bytes()
		}
		return n
	}
	w.append(-1, [2]string{"k", "stays"})
	most := int64(0)
	for i := range 1000 {
		w.append(int64(i%10), [2]string{"k", "rolled back"}, [2]string{fmt.Sprint(i), "rolled back"})
		w.end(int64(i%10), false)
		most = max(most, bytes())
	}
	for range 10 {
		w.checkpoint()
		w.clean(30_000)
		w.forget()
		for range 60 { // nothing is compacted without need
			w.append(-1, [2]string{"other", "x"})
		}
	}
	known, markers := w.committed(1<<20, func(kept) {})
	if left := bytes(); markers > 60 || left > 20_000 || w.mem.AbortedBelow(w.next) > 60 || known["k"] != "stays" {
		t.Errorf("%d markers and %d bytes are left, and %d aborted transactions are known; k is %q",
			markers, left, w.mem.AbortedBelow(w.next), known["k"])
	}
	t.Logf("%d bytes became %d", most, bytes())
}
