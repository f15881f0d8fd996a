package standby

import (
	"reflect"
	"testing"

	"trine/internal/core"
	"trine/internal/core/queue"
)

func TestPartsOfAStateHaveTheEffectOfTheWhole(t *testing.T) {
	want := core.QueueState{Known: 30, Delivered: 25}
	for o := core.Offset(1); o < 25; o += 4 {
		want.Unsettled = append(want.Unsettled, core.OffsetRange{From: o, To: o + 1})
		want.Returned = append(want.Returned, core.CountedRange{OffsetRange: core.OffsetRange{From: o, To: o}, Count: 2})
		want.GivenUp = append(want.GivenUp, core.CountedRange{OffsetRange: core.OffsetRange{From: o + 1, To: o + 1}, Count: 1})
	}
	for limit := 2; limit <= len(want.Unsettled); limit++ {
		q := queue.New(core.QueueSettings{TTLMs: -1, DeliveryLimit: -1})
		expectEqual(t, "error of an entry", q.Apply(&core.Entry{Kind: core.EntryBatch, Count: 30, Data: batchAt(0, 30, 1)}), nil)
		for _, part := range splitState(want, limit) {
			expectEqual(t, "error", queue.CheckState(&part, want.Known), nil)
			expectEqual(t, "within the limit", max(len(part.Unsettled), len(part.Returned), len(part.GivenUp)) <= limit, true)
			for _, e := range q.Adopt(&part) {
				expectEqual(t, "error of an entry", q.Apply(&e), nil)
			}
		}
		if got := *q.State(); !reflect.DeepEqual(got, want) {
			t.Errorf("limit %d: got %+v, want %+v", limit, got, want)
		}
	}
}

func TestLargeStateIsAdoptedInParts(t *testing.T) {
	const gaps = core.QueueStateRangesMax + 1
	c, p := newStandby(t), queueAt("q", 2*gaps)
	c.track("q", p.Committed, p.Committed, nil)
	for o := range core.Offset(gaps) {
		p.Queue.Unsettled = append(p.Queue.Unsettled, core.OffsetRange{From: 2 * o, To: 2 * o})
	}
	c.failures["adopt q"] = errTransient
	c.report(p)
	c.idle(1)
	c.expect("the first part fails", "adopt q")
	clear(c.failures)
	c.idle(2)
	c.expect("next round", "adopt q", "adopt q", "adopt q")
}
