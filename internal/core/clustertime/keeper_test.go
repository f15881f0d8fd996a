package clustertime

import (
	"testing"

	"trine/internal/core"
)

var skews = []core.Stamp{-epoch, -year, -2 * second, 2 * second, minute, year, 5000 * year}

func TestOneClockDoesNotMoveTheTime(t *testing.T) {
	for size := 2; size <= 5; size++ {
		for _, skew := range skews {
			c := newCluster(t, make([]core.Stamp, size)...)
			wrong, right := c.nodes[0], c.nodes[1]
			wrong.skew = skew
			c.expect(0, core.ClockTrusted)
			c.run(hour + minute)
			c.expect(0, core.ClockTrusted)
			equal(t, "own offset", wrong.keeper.Offset(nil), skew)
			equal(t, "offset at a peer", right.keeper.Offset(right.peers[wrong.keeper]), skew)
			equal(t, "offset of a correct clock", wrong.keeper.Offset(wrong.peers[right.keeper]), 0)
			wrong.reboot()
			equal(t, "doubt after a reboot", wrong.now().Doubt(), core.ClockUnknown)
			c.run(2 * second)
			c.expect(0, core.ClockTrusted)
			c.expectAge(epoch, c.now-epoch, c.now-epoch)
		}
	}
}

func TestClusterStartsWithTheMedianClock(t *testing.T) {
	for _, skew := range skews {
		newCluster(t, skew, 0, 0).expect(0, core.ClockTrusted)
		newCluster(t, skew, -skew, 0).expect(0, core.ClockTrusted)
	}
}

func TestIsolatedNodeKeepsItsTime(t *testing.T) {
	c := newCluster(t, 0, 0, 0)
	m := c.nodes[0]
	m.isolated, m.skew = true, year
	c.run(2 * hour)
	m.expect(0, core.ClockDisputed)
	m.restart()
	c.run(minute)
	m.expect(0, core.ClockUnknown)
	m.reboot()
	c.run(2 * hour)
	m.expect(year, core.ClockUnknown)
}

func TestTwoNodesThatDisagreeUseTheEarlierPlausibleClock(t *testing.T) {
	for skew, ahead := range map[core.Stamp]core.Stamp{year: 0, -year: -year, -epoch: 0} {
		c := newCluster(t, skew, 0)
		stamp := c.nodes[0].now().Wall
		c.nodes[0].skew = -2 * year
		c.run(2 * hour)
		c.expect(ahead, core.ClockDisputed)
		c.setClocks(0)
		c.run(3 * second)
		c.expect(0, core.ClockTrusted)
		c.expectAge(stamp, 2*hour, 2*hour+3*second)
	}
}

func TestTwoUnsynchronizedClocksDoNotStopRetentionForever(t *testing.T) {
	c := newCluster(t, minute, 0)
	c.expect(0, core.ClockDisputed)
	c.run(hour)
	c.expect(0, core.ClockTrusted)
}

func TestSoleVoterWaitsBrieflyForOtherNodes(t *testing.T) {
	k := New(Config{}, core.Now{Mono: core.Second, Wall: epoch})
	k.Update(core.Now{Mono: peerWait, Wall: epoch}, Cluster{Quorum: true})
	equal(t, "doubt while it waits", k.Clock().Doubt, core.ClockUnknown)
	k.Update(core.Now{Mono: peerWait + core.Second, Wall: epoch}, Cluster{Quorum: true})
	equal(t, "doubt afterward", k.Clock().Doubt, core.ClockTrusted)
}

func TestTemporaryJumpOfAllClocksDeletesNoHistory(t *testing.T) {
	for size := 1; size <= 3; size++ {
		for _, skew := range []core.Stamp{10 * minute, 500 * year} {
			c := newCluster(t, make([]core.Stamp, size)...)
			for _, start := range []func(*machine){(*machine).restart, (*machine).reboot} {
				c.setClocks(skew)
				c.run(50 * minute)
				c.startAll(0, start)
				c.expect(skew, core.ClockDowntime)
				c.expectHistoryKept(true)
				c.setClocks(0)
				c.run(hour + minute)
				c.expect(0, core.ClockTrusted)
				c.expectAge(epoch, c.now-epoch, c.now-epoch)
			}
		}
	}
}

func TestTimeFollowsTheClocksAfterASleep(t *testing.T) {
	for _, skews := range [][]core.Stamp{{0}, {0, 0}, {0, 0, 0}, {year, 0, 0}, {0, 0, -year}} {
		c := newCluster(t, skews...)
		c.sleep(14 * hour)
		c.run(3 * second)
		c.expect(0, core.ClockDowntime)
		c.expectAge(epoch, c.now-epoch, c.now-epoch)
		c.run(59 * minute)
		c.expectHistoryKept(true)
		c.run(minute)
		c.expect(0, core.ClockTrusted)
		c.expectHistoryKept(false)
	}
}

func TestSleepDoesNotShiftTheTimestampsOfAFailedPeer(t *testing.T) {
	c := newCluster(t, 0, 0, 0)
	m, failed := c.nodes[0], c.nodes[2]
	failed.isolated = true
	c.sleep(hour)
	c.run(minute)
	m.expect(0, core.ClockDowntime)
	equal(t, "correction of its timestamps", m.keeper.Ahead(m.peers[failed.keeper]), 0)
}

func TestUndoingABackwardJumpExpiresNothing(t *testing.T) {
	for _, c := range []*cluster{newCluster(t, 0), newCluster(t, 0, 0, 0)} {
		c.setClocks(-year)
		c.run(2 * second)
		c.expect(-year, core.ClockTrusted)
		stamp := c.nodes[0].now().Wall
		c.startAll(0, (*machine).restart)
		c.setClocks(0)
		c.run(2 * second)
		c.expect(0, core.ClockTrusted)
		c.expectAge(stamp, 5*second, 12*second)
	}
}

func TestMedianOfClocksThatDisagreeIsAcceptedLateAndAgesNothing(t *testing.T) {
	c := newCluster(t, 0, 0, 2*year)
	c.run(minute)
	c.nodes[1].skew = year
	c.run(59 * minute)
	c.expect(0, core.ClockJumped)
	stamp := c.now
	c.run(2 * minute)
	c.expect(year, core.ClockTrusted)
	c.expectAge(stamp, minute, 2*minute)
	for _, m := range c.nodes[1:] {
		m.disk = nil
	}
	c.setClocks(year)
	c.startAll(10*minute, (*machine).reboot)
	c.expectAge(stamp, 11*minute, 12*minute+3*second)
}

func TestSmallCorrectionsPostponeNothing(t *testing.T) {
	c := newCluster(t, 0)
	c.setClocks(-500)
	c.run(10 * second)
	c.expect(-100, core.ClockTrusted)
	c.run(minute)
	c.expect(-500, core.ClockTrusted)
	c.setClocks(1500)
	c.run(second)
	c.expect(1500, core.ClockTrusted)
}

func TestRebootDuringADisputeAgesNothing(t *testing.T) {
	c := newCluster(t, -year, 0)
	c.setClocks(0)
	stamp := c.nodes[0].now().Wall
	c.startAll(0, (*machine).reboot)
	c.run(2 * hour)
	c.expect(0, core.ClockTrusted)
	c.expectAge(stamp, 2*hour-3*second, 2*hour+3*second)
}

func TestDowntimeCountsAsAge(t *testing.T) {
	for _, c := range []*cluster{newCluster(t, 0), newCluster(t, 0, 0, 0)} {
		c.startAll(year, (*machine).restart)
		c.run(2 * hour)
		c.startAll(50*minute, (*machine).reboot)
		c.expect(0, core.ClockTrusted)
		c.expectAge(epoch, c.now-epoch, c.now-epoch)

		stamp := c.now
		c.startAll(48*hour, (*machine).reboot)
		c.startAll(0, (*machine).restart)
		c.run(59 * minute)
		c.expect(0, core.ClockDowntime)
		c.expectAge(stamp, c.now-stamp, c.now-stamp)
		c.expectHistoryKept(true)
		c.run(minute)
		c.expect(0, core.ClockTrusted)
		c.expectAge(stamp, c.now-stamp, c.now-stamp)
	}
}

func TestClockThatIsWrongAtBootCanBeCorrectedAtOnce(t *testing.T) {
	for skew, doubt := range map[core.Stamp]core.ClockDoubt{year: core.ClockDowntime, -year: core.ClockJumped, -epoch: core.ClockJumped} {
		for _, c := range []*cluster{newCluster(t, 0), newCluster(t, 0, 0, 0)} {
			c.setClocks(skew)
			c.startAll(10*second, (*machine).reboot)
			equal(t, "doubt", c.nodes[0].now().Doubt(), doubt)
			c.setClocks(0)
			c.run(3 * second)
			c.expect(0, core.ClockTrusted)
			c.expectAge(epoch, c.now-epoch, c.now-epoch)
		}
	}
}

func TestSavedTimeFromAFastClockIsGivenUp(t *testing.T) {
	c := newCluster(t, year)
	c.setClocks(0)
	c.startAll(0, (*machine).reboot)
	c.run(10 * second)
	c.expect(0, core.ClockTrusted)
}

func TestImpossibleDateIsNeverAccepted(t *testing.T) {
	c := newCluster(t, 0)
	c.setClocks(-epoch)
	c.run(2 * hour)
	c.expect(0, core.ClockJumped)
}

func TestNodeCatchesUpAfterAHypervisorStoppedItsClocks(t *testing.T) {
	c := newCluster(t, 0, 0, 0)
	m := c.nodes[0]
	m.isolated = true
	for range 60 {
		m.startedAt, m.skew = m.startedAt+second, m.skew-second
		c.run(second)
	}
	m.isolated = false
	c.run(2 * second)
	c.expectAge(epoch, c.now-epoch, c.now-epoch)
	c.expect(0, core.ClockTrusted)
}

func TestDelayedHeartbeatsAreNotWrongClocks(t *testing.T) {
	c := newCluster(t, 0, 0, 0)
	c.now += minute
	for _, phase := range []struct{ delay, duration core.Stamp }{{minute, 3 * second}, {200, minute}, {3 * second, minute}} {
		for _, m := range c.nodes {
			m.delay = phase.delay
		}
		c.run(phase.duration)
		c.expect(0, core.ClockTrusted)
	}
}

func TestPeersOfAnEarlierReleaseVote(t *testing.T) {
	for _, skew := range skews {
		c := newCluster(t, 0, 0, 0)
		m, old := c.nodes[0], c.nodes[1]
		m.skew, old.released, c.nodes[2].released = skew, true, true
		m.reboot()
		c.run(15 * second)
		m.expect(0, core.ClockTrusted)
		m.skew, old.skew = 0, skew
		c.run(2 * second)
		m.expect(0, core.ClockTrusted)
		equal(t, "correction of its timestamps", m.keeper.Ahead(m.peers[old.keeper]), max(-skew, 0))
	}
}

func TestSkippedPeriodsAreBoundedAndNeverForgotten(t *testing.T) {
	var list, added []core.Interval
	for i := range core.Stamp(3 * intervalsMax) {
		added = append(added, core.Interval{From: 10 * i * i, To: 10*i*i + 5})
		list = include(list, added[i])
	}
	equal(t, "length", len(list), intervalsMax)
	equal(t, "most distant period", list[intervalsMax-1], added[len(added)-1])
	for _, period := range added {
		equal(t, "covered", covers(list, period), true)
	}
}
