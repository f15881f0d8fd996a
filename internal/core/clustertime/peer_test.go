package clustertime

import (
	"testing"

	"trine/internal/core"
)

// hear passes a delayed heartbeat of a peer with the true time, and returns the error of the resulting estimate.
func hear(p *Peer, elapsed, delay core.Time) core.Stamp {
	sent := elapsed - delay
	p.Observe(started+elapsed, &core.Beat{Sent: started/2 + sent, Wall: epoch + core.Stamp(sent/core.Millisecond)})
	return p.base - trueBase
}

func TestFastestHeartbeatOfTwoWindowsDeterminesAPeersTime(t *testing.T) {
	const fast, slow = 10 * core.Millisecond, 300 * core.Millisecond
	p := &Peer{}
	equal(t, "first heartbeat", hear(p, 0, slow), -300)
	equal(t, "faster heartbeat", hear(p, core.Second, fast), -10)
	equal(t, "start of the second window", hear(p, window, slow), -10)
	equal(t, "end of the second window", hear(p, 2*window-core.Millisecond, slow), -10)
	equal(t, "third window", hear(p, 2*window, slow), -300)
}

func TestLongRoundTripExplainsLateHeartbeats(t *testing.T) {
	for name, tt := range map[string]struct {
		roundTrip core.Time
		want      core.Stamp
	}{
		"usual round trip":    {roundTripUsual, -3 * second},
		"part of the delay":   {roundTripUsual + core.Second, -2 * second},
		"longest round trip":  {roundTripMax, 0},
		"no longer answering": {roundTripMax + 1, -3 * second},
	} {
		p := &Peer{}
		got := hear(p, 0, 0)
		for _, elapsed := range []core.Time{window, 2 * window} {
			p.ObserveAnswer(&core.BeatAnswer{Sent: started + elapsed - tt.roundTrip})
			p.ObserveAnswer(&core.BeatAnswer{Sent: 1}) // out of order
			got = hear(p, elapsed, 3*core.Second)
		}
		equal(t, name, got, tt.want)
	}
	equal(t, "delay before the first answer", new(Peer).possibleDelay(window), 0)
}

func TestPeerIsRecentForOneWindow(t *testing.T) {
	p := &Peer{}
	equal(t, "never heard", p.Recent(core.Second), false)
	hear(p, 0, 0)
	equal(t, "within the window", p.Recent(started+window-1), true)
	equal(t, "after the window", p.Recent(started+window), false)
}

func TestOffsetIsShownOnlyForAClockThatIsKnownToBeWrong(t *testing.T) {
	n := establishedNode()
	equal(t, "within the tolerance", n.Offset(startingPeer(tolerance)), 0)
	equal(t, "starting peer", n.Offset(startingPeer(tolerance+1)), tolerance+1)
	equal(t, "peer's own measurement", n.Offset(runningPeer(-100, minute-100)), minute)
	n.after(window, alone)
	equal(t, "silent peer", n.Offset(startingPeer(minute)), 0)
	equal(t, "unknown time", startNode(Config{}, 0).Offset(startingPeer(minute)), 0)
}

func TestConversionAgesTimestampsByAtMostTheTolerance(t *testing.T) {
	n := establishedNode()
	equal(t, "peer is slightly behind", n.Ahead(runningPeer(-tolerance, 0)), tolerance)
	equal(t, "peer has missed a jump", n.Ahead(runningPeer(-hour, 0)), 0)
	equal(t, "peer is slightly ahead", n.Ahead(runningPeer(tolerance, 0)), -tolerance)
	equal(t, "peer is further ahead", n.Ahead(runningPeer(tolerance+1, 0)), 0)
	equal(t, "starting peer", n.Ahead(startingPeer(-hour)), 0)
	equal(t, "never heard", n.Ahead(&Peer{}), 0)
}
