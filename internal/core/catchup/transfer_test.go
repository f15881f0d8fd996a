package catchup

import (
	"math"
	"testing"

	"trine/internal/core"
)

func TestPlanKeepsOnlyEntriesThatTheLeaderShares(t *testing.T) {
	const limit = 5 * core.Second // half of the time for which tombstones are kept
	plain, compacted := &core.Keep{}, &core.Keep{Compact: true, TombstoneMs: 10_000}
	for name, c := range map[string]struct {
		log  Log
		keep *core.Keep
		kept core.Index
	}{
		"prefix":                  {Log{Last: 50, Epoch: 2}, plain, 50},
		"one entry":               {Log{Last: 1, Epoch: 2}, plain, 1},
		"ends at the checkpoint":  {Log{Last: 100, Epoch: 2}, plain, 100},
		"longer":                  {Log{Last: 101, Epoch: 2}, plain, 0},
		"other epoch":             {Log{Last: 50, Epoch: 1}, plain, 0},
		"empty":                   {Log{Since: 7}, plain, 0},
		"corrupt":                 {Log{Last: 50, Epoch: 2, Corrupt: true}, plain, 0},
		"compacted, recent":       {Log{Last: 50, Epoch: 2, Since: t0 - limit}, compacted, 50},
		"compacted, old":          {Log{Last: 50, Epoch: 2, Since: t0 - limit - 1}, compacted, 0},
		"compacted, unknown age":  {Log{Last: 50, Epoch: 2}, &core.Keep{Compact: true, TombstoneMs: 1e9}, 0},
		"permanent tombstones":    {Log{Last: 50, Epoch: 2, Since: 1}, &core.Keep{Compact: true, TombstoneMs: math.MaxInt64}, 50},
		"not compacted, very old": {Log{Last: 50, Epoch: 2, Since: 1}, plain, 50},
	} {
		got := Plan(t0, 7, nil, c.log, targetAt(100, c.keep))
		want := &Transfer{Stream: 7, Next: 1, Since: t0}
		if c.kept > 0 {
			want = &Transfer{Stream: 7, Kept: c.kept, Next: c.kept + 1, Since: c.log.Since, last: c.kept, lastEpoch: 2}
		}
		expect(t, name, got, want)
	}
}

func targetAt(index core.Index, keep *core.Keep) Target {
	return Target{Index: index, Keep: keep, EpochAt: func(core.Index) core.Epoch { return 2 }}
}

func TestPlanResumesOnlyAValidTransfer(t *testing.T) {
	running := run{source: &source{}}
	for name, c := range map[string]struct {
		previous Transfer
		log      Log
		resumed  bool
	}{
		"nothing fetched":            {Transfer{Since: t0}, Log{}, true},
		"prefix":                     {Transfer{Since: t0, last: 60, lastEpoch: 2}, Log{}, true},
		"other epoch":                {Transfer{Since: t0, last: 60, lastEpoch: 1}, Log{}, false},
		"beyond the checkpoint":      {Transfer{Since: t0, last: 101, lastEpoch: 2}, Log{}, false},
		"replaces a corrupt log":     {Transfer{Since: t0, last: 60, lastEpoch: 2}, Log{Last: 70, Corrupt: true}, true},
		"extends a corrupt log":      {Transfer{Since: t0, Kept: 1, last: 60, lastEpoch: 2}, Log{Corrupt: true}, false},
		"as long as the log":         {Transfer{Since: t0, Kept: 1, last: 60, lastEpoch: 2}, Log{Last: 60}, true},
		"overtaken by the log":       {Transfer{Since: t0, Kept: 1, last: 60, lastEpoch: 2}, Log{Last: 61}, false},
		"may have missed tombstones": {Transfer{Since: 1, last: 60, lastEpoch: 2}, Log{}, false},
		"old, but running":           {Transfer{Since: 1, last: 60, lastEpoch: 2, run: running}, Log{}, true},
	} {
		got := Plan(t0, 7, &c.previous, c.log, targetAt(100, &core.Keep{Compact: true, TombstoneMs: 10_000}))
		expect(t, name, got == &c.previous, c.resumed)
	}
}

func TestTransferReachesCheckpointsBetweenItsEnds(t *testing.T) {
	transfer := Transfer{Kept: 10, Next: 21}
	for index, want := range map[core.Index]bool{9: false, 10: true, 20: true, 21: false} {
		expect(t, "reaches", transfer.Reaches(index), want)
	}
}

func TestRepairTriesEachSourceWithGrowingTimeouts(t *testing.T) {
	var r Repair
	for _, want := range []int{0, 1, 2, 0} {
		expect(t, "source", r.Source(3), want)
		r.Failed()
	}
	for _, seconds := range []core.Time{5, 10, 20, 40, 80, 160, 320, 640, 640} {
		if r.TimedOut(seconds*core.Second) || !r.TimedOut(seconds*core.Second+1) {
			t.Fatalf("the timeout is not %d s", seconds)
		}
	}
}

func TestRateLimit(t *testing.T) {
	l := RateLimit{BytesPerSecond: 1000}
	l.charge(t0, 1000)
	due := t0 + core.Second - rateSlack
	expect(t, "before it is paid", l.blockedUntil(due-1), due)
	expect(t, "when it is paid", l.blockedUntil(due), 0)
	l.charge(t0, -900)
	expect(t, "after a refund", l.blockedUntil(t0), due-900*ms)
	expect(t, "bursts", []int{l.burst(100), l.burst(1000)}, []int{100, 251})
	l.BytesPerSecond = 0
	l.charge(t0, 1000)
	expect(t, "without a limit", l.blockedUntil(t0), 0)
	expect(t, "burst without a limit", l.burst(1000), 1000)
}

func TestActionsWakeAtTheEarliestTime(t *testing.T) {
	var a Actions
	for _, at := range []core.Time{5, 3, 4} {
		a.wake(at)
	}
	expect(t, "time", a.WakeAt, 3)
}

func TestPlanSkipsUploadedEntriesUnlessTheLeaderHasAllThatIsMissing(t *testing.T) {
	tiered := targetAt(100, &core.Keep{})
	tiered.Start, tiered.Manifest = 400, &core.Manifest{End: 800, LastIndex: 80, Objects: []core.TierObject{{Next: 800}}}
	expect(t, "not allowed to omit", Plan(t0, 7, nil, Log{}, tiered).Next, core.Index(1))
	tiered.MayOmit = true
	skips := &Transfer{Stream: 7, Next: 81, Start: 800, Since: t0, last: 80, lastEpoch: 2}
	expect(t, "empty", Plan(t0, 7, nil, Log{}, tiered), skips)
	expect(t, "far behind", Plan(t0, 7, nil, Log{Last: 39, Epoch: 2, Next: 399}, tiered), skips)
	expect(t, "lagging", Plan(t0, 7, nil, Log{Last: 40, Epoch: 2, Next: 400}, tiered).Kept, core.Index(40))

	expect(t, "resumed", Plan(t0, 7, skips, Log{}, tiered) == skips, true)
	expect(t, "resumed without the manifest", Plan(t0, 7, skips, Log{}, targetAt(100, &core.Keep{})).Next, core.Index(1))
	tiered.Manifest = &core.Manifest{End: 700, LastIndex: 70, Objects: []core.TierObject{{Next: 700}}}
	expect(t, "resumed with a shorter manifest", Plan(t0, 7, skips, Log{}, tiered).Next, core.Index(71))
}
