package health

import (
	"slices"
	"testing"

	"trine/internal/core"
)

func TestStallIsARelapseOnlyShortlyAfterTheReconnection(t *testing.T) {
	const timeout = 4 * core.Second
	const limit = 3*timeout + stallGrace
	for after, want := range map[core.Time]core.Time{limit: 3 * timeout, limit + 1: 0} {
		l := newTestLink(timeout)
		l.pauseAfterStall(l.now, l.peer)
		l.connect()
		l.judgeTransport(l.now + after)
		if got := l.pauseAfterStall(l.now+after, l.peer); got != want {
			t.Errorf("second stall after %v: pause of %v, want %v", after, got, want)
		}
	}
}

func TestStallPausesStartAgainAfterALongHealthyPeriod(t *testing.T) {
	for healthy, want := range map[core.Time]core.Time{relapseWithin: 2 * probationFirst, relapseWithin + 1: probationFirst} {
		l := newTestLink(core.Second)
		l.pauseAfterStall(l.now, l.peer)
		l.now += l.pauseAfterStall(l.now, l.peer) + healthy
		l.connect()
		if got := l.pauseAfterStall(l.now, l.peer); got != want {
			t.Errorf("%v after the last pause: pause of %v, want %v", healthy, got, want)
		}
	}
}

func TestOnlyOpenLinksAreClosedAndOnlyOnce(t *testing.T) {
	for name, tt := range map[string]struct {
		connected bool
		want      int
	}{"open": {true, 1}, "already closed": {false, 0}} {
		l := newTestLink(core.Second)
		if !tt.connected {
			l.peer.Disconnected()
		}
		resets := 0
		for range 50 {
			l.now += beat
			l.heartbeat()
			links := []core.LinkStats{{Node: 2, Connections: l.stats}, {Node: 9, Connections: l.stats}}
			resets += len(l.MeasuredLinks(l.now, &core.NetworkStats{Links: links}))
		}
		if resets != tt.want || tt.connected && len(l.peer.Written()) != 2 {
			t.Errorf("%s: %d resets and the counts %v, want %d and one for each bulk connection", name, resets, l.peer.Written(), tt.want)
		}
	}
}

func TestStallIsReportedOnceItExceedsTheSuspicionTime(t *testing.T) {
	for extra, want := range map[core.Time]bool{0: false, 1: true} {
		l := newTestLink(core.Second)
		l.run(beat, (*testLink).heartbeat)
		l.peer.transport.connections[2].stalled = doubtAfter + extra
		if l.judgeTransport(l.now); slices.Contains(l.report.Overdue, 2) != want {
			t.Errorf("stalled for %v: reported %v as overdue", doubtAfter+extra, l.report.Overdue)
		}
		l.peer.Disconnected()
		l.peer.ProbeFailed(l.now)
		if l.judgeTransport(l.now + doubtAfter + extra); slices.Contains(l.report.LargePacketsLost, 2) != want {
			t.Errorf("closed for %v: reported %v as losing packets", doubtAfter+extra, l.report.LargePacketsLost)
		}
	}
}

func TestLinkIsProbedNeitherTooSoonAfterConnectingNorTooOften(t *testing.T) {
	const start = core.Hour
	d := New(1, core.Second)
	for _, id := range []core.NodeID{2, 3} {
		d.Peer(start, id).Connected(start, 1)
		d.lookup(id).Announced([]uint64{0})
	}
	for _, step := range []struct {
		at      core.Time
		overdue []core.NodeID
		probes  int
	}{
		{core.Second, []core.NodeID{3}, 0},
		{core.Second + 1, []core.NodeID{3}, 2},
		{2 * core.Second, nil, 0},
		{core.Second + linkProbeGap, []core.NodeID{3}, 0},
		{core.Second + linkProbeGap + 1, []core.NodeID{3}, 2},
	} {
		now := start + step.at
		d.lookup(3).Heard(now)
		d.Heartbeat(now, d.lookup(2), &core.Health{Overdue: step.overdue})
		if got := d.LinksToProbe(now, Cluster{}); len(got) != step.probes {
			t.Errorf("after %v: probed %v, want %d links", step.at, got, step.probes)
		}
	}
}

func TestRepeatedProbesOfABusyLinkAreLimited(t *testing.T) {
	const start = core.Hour
	size := uint64(len(core.ProbePadding))
	for _, c := range []struct {
		name          string
		read, written uint64 // per second, without probes
		probes        int
	}{
		{"idle", 0, 0, 60},
		{"little traffic", size / 2, size / 2, 60},
		{"receiving", size + 1, 0, busyLinkProbes + 1},
		{"sending", 0, size + 1, busyLinkProbes + 1},
	} {
		d := New(1, core.Second)
		for _, id := range []core.NodeID{2, 3} {
			d.Peer(start, id).Connected(start, 1)
			d.lookup(id).Announced([]uint64{0})
		}
		stats, probes := make([]core.ConnectionStats, 2), 0
		for second := range core.Time(120) { // the link between nodes 2 and 3 is suspect in every other second
			now, report := start+(2+second)*core.Second, core.Health{}
			if second%2 == 0 {
				report.Overdue = []core.NodeID{3}
			}
			stats[1].Read, stats[1].Written = stats[1].Read+c.read, stats[1].Written+c.written
			d.MeasuredLinks(now, &core.NetworkStats{Links: []core.LinkStats{{Node: 2, Connections: stats}}})
			d.lookup(3).Heard(now)
			d.Heartbeat(now, d.lookup(2), &report)
			if slices.Contains(d.LinksToProbe(now, Cluster{}), 2) {
				probes++
				stats[1].Read, stats[1].Written = stats[1].Read+size, stats[1].Written+size
			}
		}
		if probes != c.probes {
			t.Errorf("%s: %d probes in two minutes, want %d", c.name, probes, c.probes)
		}
	}
}

func TestBusyLinkIsProbedAgainAfterALongGap(t *testing.T) {
	for _, tt := range []struct {
		gap           core.Time
		first, second bool
	}{
		{busyLinkProbeGap - 1, false, true},
		{busyLinkProbeGap, true, false},
		{2*busyLinkProbeGap - 1, true, false},
		{2 * busyLinkProbeGap, true, true},
	} {
		link := transport{written: make([]uint64, 2), connections: make([]connection, 3), probes: busyLinkProbes}
		probe := func(now core.Time) bool {
			link.connections[2].read += 1 << 30
			return link.beginProbe(now)
		}
		if first, second := probe(tt.gap), probe(tt.gap+linkProbeGap); first != tt.first || second != tt.second {
			t.Errorf("%+v: got %v and %v", tt, first, second)
		}
	}
}
