package standby

import (
	"slices"
	"testing"

	"trine/internal/core"
)

var errDiskFull = core.Fail("append", core.Full, "the leader's disk is full")

func queueAt(name string, end core.Offset, unsettled ...core.OffsetRange) core.Progress {
	p := endAt(name, end)
	p.Queue = &core.QueueState{Known: end, Unsettled: unsettled}
	return p
}

// newForwardingStandby is newBusyStandby with a queue "q" that has a dead-letter target.
func newForwardingStandby(t *testing.T) *scriptedCluster {
	c := newBusyStandby(t)
	c.worker.follower.byName["q"].Queue = &core.QueueSettings{ForwardTo: []byte("a")}
	return c
}

func TestDeadLetterStaysInItsQueueUntilTheTargetHasIt(t *testing.T) {
	copied, missing := core.OffsetRange{From: 1, To: 1}, core.OffsetRange{From: 2, To: 2}
	trimmed := endAt("a", 3)
	trimmed.Start = 3
	for name, tt := range map[string]struct {
		source, target core.Progress
		failure        error
		settles        bool
	}{
		"target is full":        {queueAt("q", 2), queueAt("a", 3, missing), errDiskFull, false},
		"both are full":         {queueAt("q", 3), queueAt("a", 3, missing), errDiskFull, false},
		"target is a log":       {queueAt("q", 2), endAt("a", 3), errDiskFull, false},
		"target fails":          {queueAt("q", 2), queueAt("a", 3, missing), errTransient, false},
		"target has no leader":  {queueAt("q", 2), core.Progress{Stream: sourceID("a")}, nil, false},
		"queue is its target":   {queueAt("q", 3, missing), endAt("a", 2), errDiskFull, false},
		"target was consumed":   {queueAt("q", 3), queueAt("a", 3, copied), errDiskFull, true},
		"target was trimmed":    {queueAt("q", 3), trimmed, errDiskFull, true},
		"state stream is stuck": {queueAt("q", 2), core.Progress{Stream: sourceID("state")}, nil, true},
	} {
		c := newForwardingStandby(t)
		c.failures["append q"], c.failures["append a"] = tt.failure, tt.failure
		c.report(tt.source, tt.target)
		c.idle(int(2 * leaveOutAfter / pollInterval))
		expectEqual(t, name+": settled", slices.Contains(c.operations, "adopt q"), tt.settles)

		clear(c.failures)
		c.report(endAt("a", 3))
		c.idle(4)
		expectEqual(t, name+": settled after catching up", slices.Contains(c.operations, "adopt q"), true)
	}
}

func TestDeadLetterStaysInItsQueueIfOnlyTheNextPollShowsItInTheTarget(t *testing.T) {
	c := newForwardingStandby(t)
	c.failures["append a"] = errDiskFull
	c.report(queueAt("a", 3))
	c.idle(int(2 * leaveOutAfter / pollInterval))
	c.report(queueAt("q", 2))
	c.report(queueAt("a", 4, core.OffsetRange{From: 3, To: 3}))
	c.idle(2)
	expectEqual(t, "settled", slices.Contains(c.operations, "adopt q"), false)
}
