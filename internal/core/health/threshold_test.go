package health

import (
	"testing"

	"trine/internal/core"
)

func TestQuietPeerIsSuspectedForALimitedTime(t *testing.T) {
	for _, timeout := range []core.Time{core.Second, 4 * core.Second} {
		d, heard := New(1, timeout), core.Hour
		p := d.Peer(heard, 2)
		from, until := doubtAfter*(timeout/core.Second), timeout+doubtPast
		if d.Doubted(heard+from+1, p) {
			t.Error("a peer that has never been connected is suspected")
		}
		p.Connected(heard, 1)
		for quiet, want := range map[core.Time]bool{0: false, from: false, from + 1: true, until - 1: true, until: false} {
			if got := d.Doubted(heard+quiet, p); got != want {
				t.Errorf("timeout %v, quiet for %v: suspected = %v, want %v", timeout, quiet, got, want)
			}
		}
	}
}

func TestPeerIsSilentAfterEachKindOfTimeout(t *testing.T) {
	const start = core.Hour
	healthy, deaf := &core.Health{Reported: true}, &core.Health{Reported: true, Unheard: []core.NodeID{1}}
	for _, tt := range []struct {
		name  string
		limit core.Time
		sends func(d *Detector, p *Peer, now core.Time)
	}{
		{"no messages", core.Second, func(*Detector, *Peer, core.Time) {}},
		{"no heartbeats", heartbeatTimeouts * core.Second, func(_ *Detector, p *Peer, now core.Time) { p.Heard(now) }},
		{"it does not hear this node", core.Second, func(d *Detector, p *Peer, now core.Time) { d.Heartbeat(now, p, deaf) }},
	} {
		// A pause of this process extends each timeout by its duration.
		for _, pause := range []core.Time{0, 10 * core.Second} {
			d := New(1, core.Second)
			p := d.Peer(0, 2)
			if d.CheckSilence(start, p) {
				t.Error("a peer without a known process became silent")
			}
			p.Connected(start, 1)
			d.Heartbeat(start, p, healthy)
			tt.sends(d, p, start)
			d.Paused(start+pause, pause)
			end := start + pause + tt.limit
			tt.sends(d, p, end)
			early, due, again := d.CheckSilence(end, p), d.CheckSilence(end+1, p), d.CheckSilence(end+2, p)
			if early || !due || again || !p.Silent() || p.Reachable() {
				t.Errorf("%s, pause of %v: changes at and after the limit = %v, %v, %v; want only the second", tt.name, pause, early, due, again)
			}
		}
	}
}

func TestFailureNeedsTheSuspicionOfAConnectedVoterForTheSameProcess(t *testing.T) {
	for _, tt := range []struct {
		name      string
		run       core.Incarnation
		connected bool
		want      bool
	}{{"confirmed", 1, true, true}, {"another process", 2, true, false}, {"voter is disconnected", 1, false, false}} {
		c := newTestCluster(3)
		n := c.nodes[0]
		p := n.lookup(3)
		p.Exited()
		p.Told(2, &core.Suspect{Peer: core.Peer{Incarnation: tt.run}})
		if !tt.connected {
			n.lookup(2).Disconnected()
		}
		if changed := n.CheckFailure(p, c.cluster.Voters); changed != tt.want || p.Failed() != tt.want || n.CheckFailure(p, c.cluster.Voters) {
			t.Errorf("%s: changed = %v and failed = %v, want %v once", tt.name, changed, p.Failed(), tt.want)
		}
	}
}

func TestMajorityIsHeardUntilThePeersAreQuietForTooLong(t *testing.T) {
	c := newTestCluster(3)
	n := c.nodes[0]
	n.lookup(3).Disconnected()
	if !n.HearsMajority(c.now+doubtAfter, c.cluster.Voters) || n.HearsMajority(c.now+doubtAfter+1, c.cluster.Voters) {
		t.Errorf("one of two peers must make a majority for exactly %v", doubtAfter)
	}
}

func TestReturnedPeerWithoutContactIsReconnectingForTwoTimeouts(t *testing.T) {
	for _, tt := range []struct {
		name   string
		after  core.Time
		change func(p *Peer, now core.Time)
		want   bool
	}{
		{"still fenced", 0, func(*Peer, core.Time) {}, false},
		{"just returned", beat, func(*Peer, core.Time) {}, true},
		{"at the limit", 2 * core.Second, func(*Peer, core.Time) {}, true},
		{"after the limit", 2*core.Second + 1, func(*Peer, core.Time) {}, false},
		{"in contact", beat, func(p *Peer, now core.Time) { p.Connected(now, 2) }, false},
		{"exited again", beat, func(p *Peer, _ core.Time) { p.Exited() }, false},
	} {
		c := newTestCluster(3)
		n := c.nodes[0]
		n.lookup(3).Disconnected()
		c.cluster.Nodes[2].Alive = false
		n.Evaluate(core.Now{Mono: c.now}, c.cluster)
		now := c.now + tt.after
		c.cluster.Nodes[2].Alive = tt.after > 0
		n.lookup(2).Heard(now)
		tt.change(n.lookup(3), now)
		if n.Evaluate(core.Now{Mono: now}, c.cluster); n.report.Reconnecting != tt.want {
			t.Errorf("%s: reconnecting = %v, want %v", tt.name, n.report.Reconnecting, tt.want)
		}
	}
}

func TestDiskIsStalledOnceAFlushExceedsTheTimeout(t *testing.T) {
	const timeout = core.Second
	d := New(1, timeout)
	for i, tt := range []struct {
		name  string
		stats core.DiskStats
		want  core.DiskState
		since core.Stamp
	}{
		{"a long flush has ended", core.DiskStats{Latency: 2 * timeout}, core.DiskHealthy, 0},
		{"at the timeout", core.DiskStats{Pending: timeout}, core.DiskHealthy, 0},
		{"after the timeout", core.DiskStats{Pending: timeout + ms}, core.DiskStalled, 12_000 - 1001},
		{"the flush has ended late", core.DiskStats{Latency: timeout + 1}, core.DiskStalled, 12_000 - 1001},
		{"the next one ends in time", core.DiskStats{Latency: timeout}, core.DiskHealthy, 0},
	} {
		now := core.Time(10+i) * core.Second
		d.Measured(tt.stats)
		if d.Evaluate(core.Now{Mono: now, Wall: core.Stamp(now / ms)}, Cluster{}); d.report.Disk != tt.want || d.report.DiskSince != tt.since {
			t.Errorf("%s: %v since %d, want %v since %d", tt.name, d.report.Disk, d.report.DiskSince, tt.want, tt.since)
		}
	}
}

func TestDiskIsNotBlamedForAPauseOfTheProcess(t *testing.T) {
	for after, want := range map[core.Time]core.DiskState{resumeGrace - 1: core.DiskHealthy, resumeGrace: core.DiskStalled} {
		d := New(1, core.Second)
		d.Paused(core.Hour, core.Minute)
		d.Measured(core.DiskStats{Pending: core.Minute})
		if d.Evaluate(core.Now{Mono: core.Hour + after}, Cluster{}); d.report.Disk != want {
			t.Errorf("%v after the pause: got %v, want %v", after, d.report.Disk, want)
		}
	}
}

func TestStalledNodeIsDemotedOnlyIfItsPeersHaveFlushedQuicklySince(t *testing.T) {
	const pending = 1200 * ms
	for _, tt := range []struct {
		name string
		peer core.Health
		age  core.Time // of its report
		want bool
	}{
		{"recent flush", core.Health{Reported: true, Stats: core.DiskStats{Latency: 100 * ms, Idle: 400*ms - 1}}, 100 * ms, true},
		{"old flush", core.Health{Reported: true, Stats: core.DiskStats{Latency: 100 * ms, Idle: 400 * ms}}, 100 * ms, false},
		{"fast flush", core.Health{Reported: true, Stats: core.DiskStats{Latency: pending/stallFactor - 1}}, 0, true},
		{"slow flush", core.Health{Reported: true, Stats: core.DiskStats{Latency: pending / stallFactor}}, 0, false},
		{"no report", core.Health{}, 0, false},
	} {
		c := newTestCluster(3)
		n, now := c.nodes[0], c.now+tt.age
		for _, p := range n.peers {
			n.Heartbeat(c.now, p, &tt.peer)
			p.Heard(now)
		}
		n.Measured(core.DiskStats{Pending: pending})
		if n.Evaluate(core.Now{Mono: now}, c.cluster); n.report.Demoted != tt.want {
			t.Errorf("%s: demoted = %v, want %v", tt.name, n.report.Demoted, tt.want)
		}
	}
}

func TestIdleNodeProbesItsDiskOnlyDuringTrouble(t *testing.T) {
	idle := core.DiskStats{Idle: probeEvery}
	for _, tt := range []struct {
		name string
		own  core.Health
		peer core.Time // its latency
		want bool
	}{
		{"no trouble", core.Health{Stats: core.DiskStats{Idle: probeEvery, Latency: lateAbove}}, lateAbove, false},
		{"slow peer", core.Health{Stats: idle}, lateAbove + 1, true},
		{"slow peer, recent flush", core.Health{Stats: core.DiskStats{Idle: probeEvery - 1}}, lateAbove + 1, false},
		{"slow flush", core.Health{Stats: core.DiskStats{Idle: probeEvery, Latency: lateAbove + 1}}, 0, true},
		{"demoted", core.Health{Stats: idle, Demoted: true}, 0, true},
		{"full, recent flush", core.Health{Disk: core.DiskFull}, 0, true},
	} {
		c := newTestCluster(2)
		n := c.nodes[0]
		n.report, n.lookup(2).report.Stats.Latency = tt.own, tt.peer
		first, early, next := n.WantsProbe(c.now), n.WantsProbe(c.now+probeEvery-1), n.WantsProbe(c.now+probeEvery)
		if first != tt.want || early || next != tt.want {
			t.Errorf("%s: probes = %v, %v, %v; want %v, false, %v", tt.name, first, early, next, tt.want, tt.want)
		}
	}
}

func TestPeerIsUnstableForAProbationAfterRepeatedOutages(t *testing.T) {
	for _, tt := range []struct {
		outages int
		apart   core.Time
		want    bool
	}{{unstableFrom, outageMemory, true}, {unstableFrom, outageMemory + 1, false}, {unstableFrom - 1, core.Second, false}} {
		c := newTestCluster(3)
		n, now := c.nodes[0], core.Hour
		for range tt.outages {
			now += tt.apart
			for _, alive := range []bool{true, false} {
				c.cluster.Nodes[2].Alive = alive
				n.Evaluate(core.Now{Mono: now}, c.cluster)
			}
		}
		if n.Unstable(now+probationFirst-1, 3) != tt.want || n.Unstable(now+probationFirst, 3) || n.Unstable(now, 9) {
			t.Errorf("%+v: unstable = %v during the probation and %v after it", tt, n.Unstable(now, 3), n.Unstable(now+probationFirst, 3))
		}
	}
}

func TestProbationDoublesWithEachRelapseAndEndsWhenAnnounced(t *testing.T) {
	c := newTestCluster(3)
	n := c.nodes[0]
	for i, want := range []int{PenaltyProbation, PenaltyProbation, PenaltyRelapsed} {
		if n.LeadershipMoved(); n.report.Moved != 0 {
			t.Error("a transfer of a healthy node was counted")
		}
		c.setFlushes(core.Hour)
		c.run(2 * core.Second)
		n.LeadershipMoved()
		c.setFlushes(ms)
		for tries := 0; n.report.Disk != core.DiskHealthy && tries < 100; tries++ {
			c.run(beat)
		}
		length := probationFirst << i
		if r := n.report; r.Moved != 1 || r.ProbationEnds != core.Stamp((c.now+length)/ms) {
			t.Errorf("stall %d: %+v at %v, want one transfer and a probation of %v", i+1, r, c.now, length)
		}
		if c.run(length - beat); n.report.Penalty != want || !n.report.Demoted {
			t.Errorf("stall %d: %+v just before the probation ends, want the penalty %d", i+1, n.report, want)
		}
		if c.run(beat); n.report.Penalty != 0 || n.report.Demoted {
			t.Errorf("stall %d: %+v after the probation", i+1, n.report)
		}
	}
}

func TestLinksAreFailingOnlyAfterSeveralRecentLosses(t *testing.T) {
	const lost = core.Second
	for _, tt := range []struct {
		second, third, now core.Time // 0: that link was never lost
		want               bool
	}{
		{0, 0, lost, false},
		{lost, 0, lost, false},
		{lost, lost, lost + probationFirst - 1, true},
		{lost, lost, lost + probationFirst, false},
	} {
		d := New(1, core.Second)
		d.Peer(0, 2).lostAt, d.Peer(0, 3).lostAt = tt.second, tt.third
		if got := d.LinksFailing(tt.now); got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

func TestDemotionNeedsAMajorityOfAllNodesThatAreNotFenced(t *testing.T) {
	for _, fenced := range []bool{false, true} {
		c := newTestCluster(5)
		c.cluster.Voters = c.cluster.Voters[:3]
		for i := 3; i < 5; i++ {
			c.nodes[i].down, c.cluster.Nodes[i].Alive = true, !fenced
		}
		c.setFlushes(core.Hour)
		if c.run(2 * core.Second); c.nodes[0].report.Demoted != fenced {
			t.Errorf("two silent nodes, fenced = %v: demoted = %v", fenced, c.nodes[0].report.Demoted)
		}
	}
}

func TestDemotionNeedsAPendingFlushThatExceedsTheTimeout(t *testing.T) {
	for pending, want := range map[core.Time]bool{core.Second: false, core.Second + 1: true} {
		c := newTestCluster(3)
		n := c.nodes[0]
		n.report.Disk = core.DiskStalled
		n.Measured(core.DiskStats{Pending: pending, Latency: core.Minute})
		if n.Evaluate(core.Now{Mono: c.now}, c.cluster); n.report.Demoted != want {
			t.Errorf("pending for %v: demoted = %v, want %v", pending, n.report.Demoted, want)
		}
	}
}

func TestDiskIsNoLongerSlowOnceItsPeersAreAsSlow(t *testing.T) {
	c := newTestCluster(3)
	for _, step := range []struct {
		peers core.Time
		want  core.DiskState
	}{{ms, core.DiskSlow}, {300 * ms, core.DiskHealthy}} {
		c.setFlushes(300*ms, step.peers, step.peers)
		if c.run(4 * core.Second); c.nodes[0].report.Disk != step.want {
			t.Errorf("peers flush in %v: got %v, want %v", step.peers, c.nodes[0].report.Disk, step.want)
		}
	}
}

func TestCutLinkDoesNotProlongADemotion(t *testing.T) {
	c := newTestCluster(5)
	n := c.nodes[0]
	c.drop(1, 5)
	c.setFlushes(core.Hour)
	c.run(2 * core.Second)
	c.setFlushes(ms)
	if c.run(probationFirst); !n.report.Demoted {
		t.Error("the demotion ended less than a probation after the stall")
	}
	if c.run(core.Second); n.report.Demoted || n.report.Penalty != PenaltyProbation+1 {
		t.Errorf("got %+v, want only the penalty for one cut link", n.report)
	}
}
