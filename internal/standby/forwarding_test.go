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

// newStandbyWithSource is newForwardingStandby with a function that reports whether the first copy of "q" exists.
func newStandbyWithSource(t *testing.T) (*scriptedCluster, func() bool) {
	c := newForwardingStandby(t)
	first := c.streams["q"]
	first.Queue = c.worker.follower.byName["q"].Queue
	return c, func() bool { return c.streams["q"] != nil && c.streams["q"].ID == first.ID }
}

// recreate adds the deletion and a new declaration of a stream to a poll.
func recreate(r *pollResponse, name string, end core.Offset) {
	s, p := sourceNamed(name), endAt(name, end)
	s.ID, s.Origin = s.ID+1000, s.Origin+1000
	p.Stream = s.ID
	r.Removed, r.Streams, r.Progress = append(r.Removed, sourceID(name)), append(r.Streams, s), append(r.Progress, p)
}

func TestDeletedQueueStaysUntilTheTargetHasItsDeadLetters(t *testing.T) {
	for name, tt := range map[string]struct {
		failure                    error
		newSource, newTarget, kept bool
	}{
		"target works":                      {},
		"target is full":                    {failure: errDiskFull, kept: true},
		"target fails":                      {failure: errTransient, kept: true},
		"recreated target fails":            {failure: errTransient, newTarget: true, kept: true},
		"recreated source, target is full":  {failure: errDiskFull, newSource: true, kept: true},
		"both recreated, target is full":    {failure: errDiskFull, newSource: true, newTarget: true, kept: true},
		"recreated source, another failure": {failure: errTransient, newSource: true},
	} {
		c, exists := newStandbyWithSource(t)
		c.failures["append a"] = tt.failure
		var r pollResponse
		if tt.newSource {
			recreate(&r, "q", 0)
		} else {
			r.Removed = append(r.Removed, sourceID("q"))
		}
		if tt.newTarget {
			recreate(&r, "a", 1)
		} else {
			r.Progress = append(r.Progress, endAt("a", 3))
		}
		c.poll(r)
		c.reportRemoval("b")
		c.idle(int(3 * leaveOutAfter / pollInterval))
		expectEqual(t, name+": source exists", exists(), tt.kept)
		expectEqual(t, name+": another deleted stream exists", c.streams["b"] != nil, false)

		clear(c.failures)
		c.idle(int(leaveOutAfter / pollInterval))
		expectEqual(t, name+": source exists after catching up", exists(), false)
		expectEqual(t, name+": successor exists", c.streams["q"] != nil, tt.newSource)
	}
}

func TestDeletedQueueStaysUntilItsRemnantHasItsState(t *testing.T) {
	const remnant = "deleted/1-1/q"
	c, exists := newStandbyWithSource(t)
	c.failures["adopt "+remnant] = errTransient
	c.poll(pollResponse{Removed: []core.StreamID{sourceID("q")}, Streams: []sourceStream{sourceNamed(remnant)},
		Progress: []core.Progress{queueAt(remnant, 2, core.OffsetRange{To: 1})}})
	c.idle(4)
	expectEqual(t, "exists before the state is applied", exists(), true)
	clear(c.failures)
	c.idle(4)
	expectEqual(t, "exists afterward", exists(), false)
}

func TestRemnantGetsItsStateBeforeARecreatedQueueReplacesItsCopy(t *testing.T) {
	const remnant = "deleted/1-1/q"
	for name, target := range map[string]core.Progress{"target works": endAt("a", 2), "target has no leader": {Stream: sourceID("a")}} {
		c, exists := newStandbyWithSource(t)
		r := pollResponse{Streams: []sourceStream{sourceNamed(remnant)},
			Progress: []core.Progress{target, queueAt(remnant, 2, core.OffsetRange{To: 1})}}
		r.Streams[0].Queue = c.streams["q"].Queue
		recreate(&r, "q", 0)
		c.poll(r)
		for i := 0; exists() && i < int(3*leaveOutAfter/pollInterval); i++ {
			c.idle(1)
		}
		expectEqual(t, name+": first copy exists", exists(), false)
		adopted, removed := slices.Index(c.operations, "adopt "+remnant), slices.Index(c.operations, "delete q")
		if adopted < 0 || adopted > removed {
			t.Errorf("%s: the remnant had no state when the copy was removed: %q", name, c.operations)
		}
	}
}
