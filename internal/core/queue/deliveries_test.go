package queue

import (
	"fmt"
	"testing"

	"trine/internal/core"
)

func TestDeliveriesReleaseOnlyWhatTheyContain(t *testing.T) {
	var h Deliveries
	for _, o := range []core.Offset{4, 5, 9, 6, 1, 5} {
		if there := o == 5 && h.offsets.n == 5; h.Add(o) == there {
			t.Errorf("%d was there: %v", o, !there)
		}
	}
	if got := fmt.Sprint(h.Ranges()); got != "[{1 1} {4 6} {9 9}]" {
		t.Errorf("it holds %s", got)
	}
	vs := h.Release(nil, core.Verdict{From: 0, To: 4, Outcome: core.Accept})
	vs = h.Release(vs, core.Verdict{From: 5, To: 5, Outcome: core.Accept})
	vs = h.Release(vs, core.Verdict{From: 6, To: 8, Outcome: core.Return})
	if got := fmt.Sprint(vs, h.Ranges()); got != "[{1 1 1 <nil>} {4 5 1 <nil>} {6 6 2 <nil>}] [{9 9}]" {
		t.Errorf("verdicts and what is left: %s", got)
	}
}
