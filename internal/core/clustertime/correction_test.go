package clustertime

import (
	"testing"

	"trine/internal/core"
)

func TestSlewRateIsIndependentOfTheHeartbeatInterval(t *testing.T) {
	for _, c := range []Cluster{alone, {}} {
		n := establishedNode()
		n.skew = tolerance
		for range 20 {
			n.after(50*core.Millisecond, c)
		}
		equal(t, "correction in one second", n.ahead(), second/slewRatio)
		n.after(core.Hour, c)
		equal(t, "correction after a pause", n.ahead(), 2*second/slewRatio)
	}
}

func TestRoundingAndNetworkDelayKeepTheSnapshot(t *testing.T) {
	n := establishedNode()
	before, delayed := n.Clock(), runningPeer(-delayMax, -delayMax)
	n.after(core.Second, quorum(delayed, delayed))
	equal(t, "snapshot with delayed peers", n.Clock(), before)
	n.skew = 1
	n.after(core.Second, alone)
	equal(t, "snapshot with a rounding error", n.Clock(), before)
}

func TestEstablishedTimeFollowsOnlyAPeerWithAMajority(t *testing.T) {
	for name, tt := range map[string]struct {
		cluster   Cluster
		wantAhead core.Stamp
		wantDoubt core.ClockDoubt
	}{
		"majority":               {quorum(runningPeer(hour, hour), startingPeer(hour)), hour, core.ClockTrusted},
		"no quorum":              {Cluster{Peers: []*Peer{runningPeer(hour, hour), startingPeer(hour)}}, 0, core.ClockDisputed},
		"one against one":        {quorum(runningPeer(hour, hour)), 0, core.ClockDisputed},
		"two against two":        {quorum(runningPeer(hour, hour), startingPeer(hour), startingPeer(0)), 0, core.ClockTrusted},
		"majority for neither":   {quorum(runningPeer(year, hour), startingPeer(hour)), 0, core.ClockJumped},
		"majority close to both": {quorum(runningPeer(2*tolerance, tolerance), startingPeer(tolerance)), 0, core.ClockTrusted},
	} {
		n := establishedNode()
		n.after(0, tt.cluster)
		equal(t, name+": time", n.ahead(), tt.wantAhead)
		equal(t, name+": doubt", n.Clock().Doubt, tt.wantDoubt)
	}
}

func TestSoleVoterWithoutItsPeersWaitsAfterEachJump(t *testing.T) {
	n := establishedNode()
	acceptAt := func(skew core.Stamp) core.Time {
		n.skew = skew
		n.after(core.Minute, quorum())
		return n.Clock().AcceptAt
	}
	equal(t, "first jump", acceptAt(hour), started+core.Minute+Hold)
	equal(t, "drift", acceptAt(hour+tolerance), started+core.Minute+Hold)
	equal(t, "earliest possible date", acceptAt(-year-3*minute), started+3*core.Minute+Hold)
	equal(t, "impossible date", acceptAt(-epoch), 0)
}

func TestBackwardStepShortensTheSkippedPeriods(t *testing.T) {
	n := establishedNode()
	for _, skew := range []core.Stamp{year, hour} {
		before := n.Clock()
		n.skew = skew
		p := runningPeer(skew, skew)
		p.report.Skipped = periods{span(epoch, epoch+year)}
		n.after(0, quorum(p))
		equalPeriods(t, "skipped", n.Clock().Skipped, span(epoch, epoch+skew))
		equal(t, "change counted", n.Clock().Changes > before.Changes, true)
	}
}

func TestAnotherJumpChangesTheDowntime(t *testing.T) {
	for name, tt := range map[string]struct {
		skew         core.Stamp
		wantDowntime core.Interval
	}{
		"before it":    {-year - 1, core.Interval{}},
		"at its start": {-year, core.Interval{}},
		"within it":    {-hour, span(epoch-year, epoch-hour)},
		"after it":     {hour, span(epoch-year, epoch+hour)},
	} {
		n := startNode(Config{Saved: Saved{Time: epoch - year}}, 0)
		n.after(0, alone)
		n.skew = tt.skew
		n.after(0, alone)
		equal(t, name+": time", n.ahead(), tt.skew)
		equal(t, name+": downtime", n.Report().Downtime, tt.wantDowntime)
	}
}

func TestOnlyPastPeriodsOfPeersThatAgreeAreSkipped(t *testing.T) {
	n, right, wrong := establishedNode(), runningPeer(0, 0), runningPeer(year, 0)
	past, empty, future := span(epoch-minute, epoch+tolerance), span(hour, hour), span(epoch, epoch+tolerance+1)
	right.report.Skipped, wrong.report.Skipped = periods{empty, past, future}, periods{span(year, 2*year)}
	n.after(0, quorum(right, wrong))
	before := n.Clock()
	equalPeriods(t, "skipped", before.Skipped, past)
	n.after(0, quorum(right, wrong))
	equal(t, "snapshot after the same reports", n.Clock(), before)
}
