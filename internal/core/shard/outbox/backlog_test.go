package outbox_test

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/shardtest"
)

// fanout defines streams, and returns a request with some appends to each of them.
func (f *fixture) fanout(streams, each int) (requests []core.Append) {
	for range streams {
		requests = append(requests, slices.Repeat([]core.Append{{Stream: f.Define(log, 2, 3).ID, Records: make([]core.Record, 1)}}, each)...)
	}
	return requests
}

// started returns the batches that were sent since the last call.
func (f *fixture) started() []shardtest.Request[core.Enter] {
	f.box.Flush()
	return shardtest.Requests[core.Enter](f.Node)
}

func TestLargeRequestStartsAsManyStreamsAsTheBudgetAllows(t *testing.T) {
	for _, tt := range []struct{ streams, each, want int }{{36, 1, 36}, {37, 1, 3}, {10, 4, 2}, {3, 40, 1}} { // a stream costs 8, and 4 appends 1
		f := newFixture(t, log, 2, 3)
		f.Loop.SetBudget(18, f.box.Flush)
		f.box.Append(f.fanout(tt.streams, tt.each))
		first := f.started()
		h, _ := record.Parse(first[0].Body.Batch)
		equal(t, fmt.Sprint(tt, ": streams"), len(first), tt.want)
		equal(t, fmt.Sprint(tt, ": records"), h.Count, tt.each)
		equal(t, fmt.Sprint(tt, ": has a backlog"), f.box.HasBacklog(), tt.want < tt.streams)
		f.Advance(core.Second)
		equal(t, fmt.Sprint(tt, ": streams started later"), len(f.started()), tt.streams-tt.want)
		equal(t, fmt.Sprint(tt, ": has a backlog later"), f.box.HasBacklog(), false)
	}
}

func TestStreamLeavesTheWindowWithItsAcknowledgmentOrAfterTenMilliseconds(t *testing.T) {
	f := newFixture(t, log, 2, 3)
	f.Loop.SetBudget(1300, nil) // enough for a whole window
	requests := append(f.fanout(140, 1), slices.Repeat([]core.Append{{Stream: 99}}, 2600)...)
	f.box.Append(requests)
	f.Advance(core.Millisecond)
	first := f.started()
	equal(t, "window", len(first), 128)
	first[5].Reply(stored(0))
	f.Advance(8 * core.Millisecond)
	equal(t, "after an acknowledgment", len(f.started()), 1)
	f.add(requests[139])
	equal(t, "a later request starts the earlier one", len(f.started()), 1)
	f.Advance(2 * core.Millisecond)
	equal(t, "after the wait", len(f.started()), 10)
}
