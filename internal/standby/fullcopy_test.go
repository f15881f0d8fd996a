package standby

import (
	"slices"
	"testing"

	"trine/internal/core"
)

func TestFullCopyFreesWhatThePrimaryHasDeleted(t *testing.T) {
	errFull := core.Fail("append", core.Full, "the leader's disk is full")
	for _, tt := range []struct {
		stream, operation string
		failure           error
		frees             bool
	}{
		{"a", "trim a", errFull, true},
		{"q", "adopt q", errFull, true},
		{"q", "adopt q", errTransient, false},
		{"state", "trim state", errFull, false},
	} {
		c := newBusyStandby(t)
		c.report(endAt("state", 2))
		c.idle(2)
		p := endAt(tt.stream, 4)
		p.Start = 1
		if tt.stream == "q" {
			p.Queue = &core.QueueState{Known: 4, Unsettled: []core.OffsetRange{{From: 1, To: 3}}}
		}
		c.failures["append "+tt.stream] = tt.failure
		c.report(p)
		c.idle(3)
		expectEqual(t, tt.operation+" before the stream is left out", slices.Contains(c.operations, tt.operation), false)
		c.idle(int(2 * leaveOutAfter / pollInterval))
		expectEqual(t, tt.operation+" while appends fail", slices.Contains(c.operations, tt.operation), tt.frees)
	}
}

func TestFullCopyFreesSpaceAlthoughEachFetchFindsAGap(t *testing.T) {
	c := newBusyStandby(t)
	c.failures["append a"] = core.Fail("append", core.Full, "the leader's disk is full")
	p := endAt("a", 6)
	p.Start = 5
	c.report(p)
	c.idle(int(2 * leaveOutAfter / pollInterval))
	s := c.worker.follower.byName["a"]
	expectEqual(t, "trimmed while full", slices.Contains(c.operations, "trim a"), true)
	clear(c.failures)
	c.idle(int(leaveOutAfter / pollInterval))
	expectEqual(t, "first offset after catching up", s.trimmed, 5)
}

func TestDeletionsEndWithTheCopy(t *testing.T) {
	source := &core.QueueState{Known: 9, Unsettled: []core.OffsetRange{{From: 1, To: 1}, {From: 3, To: 6}, {From: 8, To: 8}}}
	got := deletionsBelow(core.Progress{Queue: source}, 5).Queue
	expectEqual(t, "known offsets", got.Known, 5)
	expectList(t, "unacknowledged", got.Unsettled, core.OffsetRange{From: 1, To: 1}, core.OffsetRange{From: 3, To: 4})
	expectEqual(t, "known offsets of a longer copy", deletionsBelow(core.Progress{Queue: source}, 20).Queue.Known, 9)
}
