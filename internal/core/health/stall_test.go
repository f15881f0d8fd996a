package health

import (
	"slices"
	"testing"

	"trine/internal/core"
)

// testLink feeds node 1's detector with the byte counts of its link to node 2, which has two bulk connections.
type testLink struct {
	*Detector
	peer  *Peer
	now   core.Time
	stats []core.ConnectionStats
}

func newTestLink(timeout core.Time) *testLink {
	l := &testLink{Detector: New(1, timeout), now: core.Second}
	l.peer = l.Peer(l.now, 2)
	l.connect()
	return l
}

func (l *testLink) connect() {
	l.peer.Connected(l.now, 1)
	l.stats = []core.ConnectionStats{{Reading: true}, {Reading: true}, {Reading: true}}
}

// heartbeat delivers a heartbeat of a peer that has written a megabyte to the second bulk connection.
func (l *testLink) heartbeat() {
	l.stats[0].Read += 100
	l.Heartbeat(l.now, l.peer, &core.Health{Reported: true})
	l.peer.Announced([]uint64{l.stats[1].Read, 1 << 20})
}

// run calls each before every measurement. It returns the time until the link was closed, or 0, and the pause.
func (l *testLink) run(d core.Time, each func(*testLink)) (after, pause core.Time) {
	for began := l.now; l.now < began+d; {
		l.now += beat
		each(l)
		resets := l.MeasuredLinks(l.now, &core.NetworkStats{Links: []core.LinkStats{{Node: 2, Connections: l.stats}}})
		l.judgeTransport(l.now)
		if len(resets) > 0 {
			l.peer.Disconnected()
			return l.now - began, resets[0].Pause
		}
	}
	return 0, 0
}

func TestStalledConnectionsAreToldFromSlowOnes(t *testing.T) {
	for _, c := range []struct {
		name          string
		timeout, want core.Time // 0: the link stays open
		each          func(*testLink)
	}{
		{"bulk data is lost", core.Second, 1600 * ms, (*testLink).heartbeat},
		{"longer failure timeout", 3 * core.Second, 3600 * ms, (*testLink).heartbeat},
		{"another bulk connection works", core.Second, 1600 * ms, func(l *testLink) { l.stats[1].Read++; l.heartbeat() }},
		{"heartbeats are lost", core.Second, 1600 * ms, func(l *testLink) { l.stats[2].Read++ }},
		{"one byte per second", core.Second, 0, func(l *testLink) { l.stats[2].Read = uint64(l.now / core.Second); l.heartbeat() }},
		{"all bytes have arrived", core.Second, 0, func(l *testLink) { l.stats[2].Read = 1 << 20; l.heartbeat() }},
		{"this node does not read", core.Second, 0, func(l *testLink) { l.stats[2].Reading = false; l.heartbeat() }},
		{"peer is paused", core.Second, 0, func(*testLink) {}},
		{"earlier release", core.Second, 0, func(l *testLink) { l.stats[2].Read++; l.peer.Announced(nil) }},
		{"heartbeat overtakes the data after each pause", core.Second, 0, func(l *testLink) {
			switch l.now % (5 * core.Second) {
			case 0:
				l.heartbeat()
			case beat:
				l.stats[2].Read++
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newTestLink(c.timeout)
			l.run(beat, func(l *testLink) { l.heartbeat(); l.stats[2].Read++ })
			if got, _ := l.run(20*core.Second, c.each); got != c.want {
				t.Errorf("link closed after %d ms, want %d ms", got/ms, c.want/ms)
			}
		})
	}
}

func TestPartsOfALargeMessageReplaceLateHeartbeats(t *testing.T) {
	l := newTestLink(core.Second)
	l.run(beat, (*testLink).heartbeat)
	l.run(1300*ms, func(l *testLink) { l.stats[2].Read++ })
	if l.CheckSilence(l.now, l.peer) {
		t.Fatal("the peer is silent while its bytes arrive")
	}
	if l.run(core.Second, func(*testLink) {}); !l.CheckSilence(l.now, l.peer) {
		t.Error("the peer is not silent a failure timeout after its last byte")
	}
}

func TestLinkThatStallsAgainAtOnceStaysClosedForLonger(t *testing.T) {
	l := newTestLink(core.Second)
	stall := func() core.Time {
		_, pause := l.run(5*core.Second, (*testLink).heartbeat)
		l.now += pause
		l.connect()
		return pause / core.Second
	}
	got := []core.Time{stall(), stall(), stall(), stall(), stall(), stall()}
	l.run(5*core.Second, func(l *testLink) { l.stats[2].Read++; l.heartbeat() })
	if got, want := append(got, stall()), []core.Time{0, 10, 20, 40, 60, 60, 0}; !slices.Equal(got, want) {
		t.Errorf("pauses of %v s, want %v s", got, want)
	}
}

func TestLossOfLargePacketsIsReportedWhileThereIsEvidence(t *testing.T) {
	l := newTestLink(core.Second)
	expect := func(when string, d core.Time, each func(*testLink), lost bool) {
		t.Helper()
		if l.run(d, each); slices.Contains(l.report.LargePacketsLost, 2) != lost {
			t.Errorf("%s: reported for %v, want %v for node 2", when, l.report.LargePacketsLost, lost)
		}
	}
	nothing := func(*testLink) {}
	expect("just after the reset", 5*core.Second, (*testLink).heartbeat, false)
	expect("while the peer answers no handshake", core.Second, nothing, false)
	expect("while probes fail", core.Minute, func(l *testLink) { l.peer.ProbeFailed(l.now) }, true)
	expect("after the peer has stopped answering", lossMemory, nothing, false)
	l.peer.ProbeFailed(l.now)
	l.connect()
	expect("with a new link", beat, nothing, false)
	l.peer.Disconnected()
	expect("after an ordinary disconnection", core.Second, nothing, false)
}

func TestThirdNodeProbesBothEndsOfASuspectLinkOnce(t *testing.T) {
	for _, c := range []struct {
		name    string
		report  core.Health // of node 1
		prepare func(*testCluster)
		want    []core.NodeID
	}{
		{"healthy", core.Health{}, nil, nil},
		{"data is overdue", core.Health{Overdue: []core.NodeID{3}}, nil, []core.NodeID{1, 3}},
		{"heartbeats are missing", core.Health{Unheard: []core.NodeID{3}}, nil, []core.NodeID{1, 3}},
		{"node is down", core.Health{Unheard: []core.NodeID{3}}, func(c *testCluster) { c.nodes[1].lookup(3).Disconnected() }, nil},
		{"earlier release", core.Health{Unheard: []core.NodeID{3}}, func(c *testCluster) { c.nodes[1].lookup(3).Announced(nil) }, nil},
		{"witness", core.Health{Overdue: []core.NodeID{3}}, func(c *testCluster) { c.cluster.Nodes[2].Witness = true }, []core.NodeID{1}},
	} {
		t.Run(c.name, func(t *testing.T) {
			cluster := newTestCluster(4)
			n := cluster.nodes[1]
			for _, p := range n.peers {
				p.Announced([]uint64{0})
			}
			if c.prepare != nil {
				c.prepare(cluster)
			}
			var got []core.NodeID
			for range 50 {
				cluster.now += beat
				for _, p := range n.peers {
					p.Heard(cluster.now)
				}
				n.Heartbeat(cluster.now, n.lookup(1), &c.report)
				got = append(got, n.LinksToProbe(cluster.now, cluster.cluster)...)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("probed %v, want %v", got, c.want)
			}
		})
	}
}
