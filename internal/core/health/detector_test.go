package health

import (
	"slices"
	"testing"

	"trine/internal/core"
)

const (
	ms   = core.Millisecond
	beat = 100 * ms
)

// testNode is a detector with a disk whose flushes take a fixed time, one after the other.
type testNode struct {
	*Detector
	flush        core.Time
	began, ended core.Time // of the flush under way, and of the last one
	latency      core.Time
	work         core.DiskWork // what the disk completes per second
	completed    core.DiskWork
	queued       core.Time // see core.DiskStats
	unloaded     core.Time // likewise
	starved      core.Time // the delay of its heartbeats
	cpu, used    core.Time // CPU time per second, and in total
	clients      core.ClientTraffic
	full         bool
	down         bool
	earlier      bool // it has a release that reports no core.Pace
}

// testCluster exchanges heartbeats and suspicions between detectors. All nodes vote.
type testCluster struct {
	now     core.Time
	nodes   []*testNode
	cluster Cluster
	dropped map[[2]core.NodeID]bool
	links   map[[2]core.NodeID]*testPath // by sender and receiver
}

func newTestCluster(size int) *testCluster {
	c := &testCluster{now: core.Second, dropped: map[[2]core.NodeID]bool{}, links: map[[2]core.NodeID]*testPath{}}
	for id := core.NodeID(1); int(id) <= size; id++ {
		c.nodes = append(c.nodes, &testNode{Detector: New(id, core.Second), flush: ms, began: c.now})
		c.cluster.Voters = append(c.cluster.Voters, core.Member{Node: id})
		c.cluster.Nodes = append(c.cluster.Nodes, core.NodeInfo{Peer: core.Peer{Node: id}, Alive: true})
	}
	c.eachLink(func(from, to *testNode) { to.Peer(c.now, from.self).Connected(c.now, 1) })
	c.run(4 * core.Second)
	return c
}

// eachLink calls f for each direction in which messages arrive.
func (c *testCluster) eachLink(f func(from, to *testNode)) {
	for _, from := range c.nodes {
		for _, to := range c.nodes {
			if from != to && !from.down && !to.down && !c.dropped[[2]core.NodeID{from.self, to.self}] {
				f(from, to)
			}
		}
	}
}

func (c *testCluster) run(d core.Time) {
	for end := c.now + d; c.now < end; {
		c.now += beat
		for _, n := range c.nodes {
			if c.now-n.began >= n.flush {
				n.latency, n.began, n.ended = max(n.flush, c.now-n.began-beat), c.now, c.now
			}
			const beats = int64(core.Second / beat)
			n.completed.Written += n.work.Written / beats
			n.completed.Read += n.work.Read / beats
			n.completed.Operations += n.work.Operations / beats
			n.Measured(core.DiskStats{Pending: c.now - n.began, Latency: n.latency, Idle: c.now - n.ended, Full: n.full,
				Completed: n.completed, Queued: n.queued, Unloaded: n.unloaded})
			n.used += n.cpu / core.Time(beats)
			n.MeasuredCPU(n.used)
			n.Delayed(n.starved)
			c.measureLinks(n)
			for _, p := range n.peers {
				n.CheckSilence(c.now, p)
				n.CheckFailure(p, c.cluster.Voters)
			}
			n.Evaluate(core.Now{Mono: c.now, Wall: core.Stamp(c.now / ms)}, c.cluster)
		}
		c.eachLink(func(from, to *testNode) {
			report := from.report
			if from.earlier {
				report.Pace = core.Pace{}
			}
			to.Heartbeat(c.now, to.lookup(from.self), &report)
			c.timeLink(from, to)
			for _, p := range from.peers {
				if p.node != to.self {
					to.lookup(p.node).Told(from.self, &core.Suspect{Peer: core.Peer{Incarnation: 1}, Back: !p.Suspected()})
				}
			}
		})
	}
}

func (c *testCluster) drop(from, to core.NodeID) { c.dropped[[2]core.NodeID{from, to}] = true }

func (c *testCluster) setFlushes(ds ...core.Time) {
	for i, d := range ds {
		c.nodes[i].flush = d
	}
}

func (c *testCluster) penalties() (all []int) {
	for _, n := range c.nodes {
		all = append(all, n.report.Penalty)
	}
	return all
}

func TestDiskVerdicts(t *testing.T) {
	const never = core.Hour
	for _, tc := range []struct {
		name      string
		flushes   []core.Time
		down      core.NodeID
		after     core.Time
		state     core.DiskState // of node 1
		penalties []int
	}{
		{"healthy", []core.Time{ms, ms, ms}, 0, 10 * core.Second, core.DiskHealthy, []int{0, 0, 0}},
		{"hiccup", []core.Time{never, ms, ms}, 0, 900 * ms, core.DiskHealthy, []int{0, 0, 0}},
		{"stalled", []core.Time{never, ms, ms}, 0, 1200 * ms, core.DiskStalled, []int{PenaltyStalled, 0, 0}},
		{"stalled again and again", []core.Time{3 * core.Second, ms, ms}, 0, 6500 * ms, core.DiskStalled, []int{PenaltyStalled, 0, 0}},
		{"slow for a moment", []core.Time{300 * ms, ms, ms}, 0, 2 * core.Second, core.DiskHealthy, []int{0, 0, 0}},
		{"slow", []core.Time{300 * ms, ms, ms}, 0, 3 * core.Second, core.DiskSlow, []int{PenaltySlow, 0, 0}},
		{"slower, but fast enough", []core.Time{80 * ms, ms, ms}, 0, 10 * core.Second, core.DiskHealthy, []int{0, 0, 0}},
		{"all slow", []core.Time{400 * ms, 300 * ms, 200 * ms}, 0, 10 * core.Second, core.DiskHealthy, []int{0, 0, 0}},
		{"all stalled", []core.Time{never, never, never}, 0, 10 * core.Second, core.DiskStalled, []int{0, 0, 0}},
		{"most stalled", []core.Time{never, never, ms}, 0, 10 * core.Second, core.DiskStalled, []int{0, 0, 0}},
		{"slow while another is down", []core.Time{300 * ms, ms, ms}, 3, 10 * core.Second, core.DiskHealthy, []int{0, 0, 0}},
		{"two of five", []core.Time{never, 300 * ms, ms, ms, ms}, 0, 5 * core.Second, core.DiskStalled,
			[]int{PenaltyStalled, PenaltySlow, 0, 0, 0}},
		{"two of five while a third is down", []core.Time{never, never, ms, ms, ms}, 5, 5 * core.Second, core.DiskStalled,
			[]int{0, 0, 0, 0, 0}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newTestCluster(len(tc.flushes))
			if tc.down != 0 {
				c.nodes[tc.down-1].down = true
			}
			c.setFlushes(tc.flushes...)
			c.run(tc.after)
			if got := c.nodes[0].report.Disk; got != tc.state || !slices.Equal(c.penalties(), tc.penalties) {
				t.Errorf("disk is %v with penalties %v, want %v with %v", got, c.penalties(), tc.state, tc.penalties)
			}
		})
	}
}

func TestStalledNodeWithACutLinkComparesItselfWithTheOtherPeers(t *testing.T) {
	for _, tc := range []struct {
		name    string
		third   core.Time // the duration of node 3's flushes
		demoted bool
	}{
		{"healthy peer", ms, true},
		{"stalled peer", core.Hour, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newTestCluster(3)
			c.drop(1, 2)
			c.drop(2, 1)
			c.setFlushes(core.Hour, ms, tc.third)
			c.run(2 * core.Second)
			if got := c.nodes[0].report.Demoted; got != tc.demoted {
				t.Errorf("demoted is %v, want %v", got, tc.demoted)
			}
			c.nodes[1].down = true
			c.run(core.Second)
			if c.nodes[0].report.Demoted {
				t.Error("node 1 is demoted although node 2 has failed")
			}
		})
	}
}

func TestFullDiskLowersTheRankWithoutDemotion(t *testing.T) {
	c := newTestCluster(3)
	c.nodes[0].full = true
	c.run(beat)
	if r := c.nodes[1].Of(1); r.Disk != core.DiskFull || r.Demoted || r.Penalty != PenaltyFull {
		t.Errorf("node 2 knows node 1 as %+v", r)
	}
}

func TestConnectivityVerdicts(t *testing.T) {
	type link = [2]core.NodeID
	for _, tc := range []struct {
		name      string
		dropped   []link // from, to
		penalties []int
		isolated  bool // node 1 by its own account
		failed    bool // node 1 by the account of the last node
	}{
		{"one way", []link{{1, 2}}, []int{2, 2, 0}, false, false},
		{"both ways", []link{{1, 2}, {2, 1}}, []int{2, 2, 0}, false, false},
		{"hears nobody", []link{{2, 1}, {3, 1}}, []int{0, 0, 0}, true, true},
		{"heard by nobody", []link{{1, 2}, {1, 3}}, []int{0, 0, 0}, true, true},
		{"one direction to each", []link{{1, 2}, {3, 1}}, []int{0, 0, 0}, true, true},
		{"two of five", []link{{1, 2}, {1, 3}}, []int{3, 2, 2, 0, 0}, false, false},
		{"three of five", []link{{1, 2}, {1, 3}, {4, 1}}, []int{0, 0, 0, 0, 0}, true, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newTestCluster(len(tc.penalties))
			for _, l := range tc.dropped {
				c.drop(l[0], l[1])
			}
			c.run(2200 * ms)
			isolated, failed := c.nodes[0].report.Isolated, c.nodes[len(c.nodes)-1].lookup(1).Failed()
			if !slices.Equal(c.penalties(), tc.penalties) || isolated != tc.isolated || failed != tc.failed {
				t.Errorf("penalties %v, isolated %v, failed %v; want %v, %v, %v", c.penalties(), isolated, failed,
					tc.penalties, tc.isolated, tc.failed)
			}
		})
	}
}

// A peer that is declared failed must have had no support for a whole timeout, or its lease could outlast the verdict.
func TestSupportEndsATimeoutBeforeSilence(t *testing.T) {
	c := newTestCluster(3)
	c.drop(2, 1)
	p, supportedAt := c.nodes[1].lookup(1), c.now
	for !p.Silent() {
		if c.run(beat); p.Supportable() {
			supportedAt = c.now
		}
	}
	if c.now-supportedAt <= core.Second {
		t.Errorf("silent %d ms after the last support", (c.now-supportedAt)/ms)
	}
}

func TestMinorityKeepsContactWithinItself(t *testing.T) {
	c := newTestCluster(5)
	for _, n := range c.nodes[2:] {
		n.down = true
	}
	c.run(5 * core.Second)
	if n := c.nodes[0]; !n.report.Isolated || !n.lookup(2).Reachable() {
		t.Errorf("isolated %v, reaches node 2: %v", n.report.Isolated, n.lookup(2).Reachable())
	}
}

func TestOtherTrafficDoesNotReplaceHeartbeats(t *testing.T) {
	c := newTestCluster(3)
	d, p, began := c.nodes[0], c.nodes[0].lookup(2), c.now
	for ; !p.Silent() && c.now < began+core.Minute; c.now += beat {
		p.Heard(c.now)
		d.CheckSilence(c.now, p)
	}
	if took := c.now - began; took < 3*core.Second || took > 3500*ms {
		t.Errorf("silent after %d ms", took/ms)
	}
}

func TestPauseCountsAgainstNobody(t *testing.T) {
	c := newTestCluster(3)
	d := c.nodes[0]
	c.now += 5 * core.Second
	d.Paused(c.now, 5*core.Second)
	d.Measured(core.DiskStats{Pending: 5 * core.Second})
	d.Evaluate(core.Now{Mono: c.now}, c.cluster)
	if d.CheckSilence(c.now, d.lookup(2)) || d.report.Disk != core.DiskHealthy || d.report.Isolated {
		t.Errorf("after a pause: node 2 silent %v, own report %+v", d.lookup(2).Silent(), d.report)
	}
}

func TestProbationDoublesWithEachRelapse(t *testing.T) {
	c := newTestCluster(3)
	probation := func() core.Time {
		c.setFlushes(core.Hour)
		c.run(1500 * ms)
		c.setFlushes(ms)
		began := c.now
		for c.run(beat); c.nodes[0].report.Penalty > 0; {
			c.run(beat)
		}
		return (c.now - began) / core.Second
	}
	for _, want := range []core.Time{10, 20, 40, 80, 160, 320, 600, 600} {
		if got := probation(); got != want || c.nodes[0].report.Demoted {
			t.Fatalf("probation of %d s, want %d s; demoted afterwards: %v", got, want, c.nodes[0].report.Demoted)
		}
	}
	c.run(relapseWithin + core.Second)
	if got := probation(); got != 10 {
		t.Errorf("probation of %d s after a long healthy period, want 10 s", got)
	}
}

func TestDemotionEndsWhenTheNodeIsNeeded(t *testing.T) {
	c := newTestCluster(3)
	c.setFlushes(300 * ms)
	c.run(4 * core.Second)
	demoted := c.nodes[0].report.Demoted
	c.nodes[2].down = true
	if c.run(1500 * ms); !demoted || c.nodes[0].report.Demoted {
		t.Errorf("demoted before node 3 failed: %v, afterwards: %v", demoted, c.nodes[0].report.Demoted)
	}
	if r := c.nodes[0].report; r.Disk != core.DiskSlow || r.ProbationEnds != 0 {
		t.Errorf("the disk is still slow, but the report is %+v", r)
	}
}

func TestIdleNodesProbeOnlyWhileADiskLooksSlow(t *testing.T) {
	c := newTestCluster(3)
	idle := core.DiskStats{Latency: ms, Idle: core.Minute}
	if c.nodes[1].Measured(idle); c.nodes[1].WantsProbe(c.now) {
		t.Error("a healthy cluster probes")
	}
	c.setFlushes(core.Hour)
	c.run(300 * ms)
	if c.nodes[1].Measured(idle); !c.nodes[1].WantsProbe(c.now) || c.nodes[1].WantsProbe(c.now+beat) {
		t.Error("want one probe while node 1 waits for its disk")
	}
}

func TestLinksThatReturnOneByOneAreNoCut(t *testing.T) {
	c := newTestCluster(3)
	for _, other := range []core.NodeID{2, 3} {
		c.drop(1, other)
		c.drop(other, 1)
	}
	c.run(2 * core.Second)
	c.cluster.Nodes[0].Alive = false
	c.run(2 * core.Second)
	delete(c.dropped, [2]core.NodeID{1, 2})
	delete(c.dropped, [2]core.NodeID{2, 1})
	c.run(2 * beat)
	c.cluster.Nodes[0].Alive = true
	c.run(900 * ms)
	clear(c.dropped)
	if c.run(core.Second); !slices.Equal(c.penalties(), []int{0, 0, 0}) {
		t.Errorf("penalties %v", c.penalties())
	}
}

func TestSuspicionOfAnEarlierRunDoesNotHideACut(t *testing.T) {
	c := newTestCluster(3)
	c.drop(1, 3)
	c.run(2 * core.Second)
	first := c.nodes[0]
	first.Peer(c.now, 3).Told(2, &core.Suspect{Peer: core.Peer{Node: 3, Incarnation: 99}, Silent: true})
	if !first.cutOff(c.now, first.Peer(c.now, 3)) {
		t.Error("node 1 does not see that only its link to node 3 is cut")
	}
}

func TestPeerIsUnstableAfterItsThirdOutage(t *testing.T) {
	c := newTestCluster(3)
	c.nodes[0].Peer(c.now, 3).outages = outages{} // its wait for the first registration does not count as an outage
	for outage := range 4 {
		c.cluster.Nodes[2].Alive = false
		c.run(core.Second)
		c.cluster.Nodes[2].Alive = true
		c.run(core.Second)
		if got := c.nodes[0].Unstable(c.now, 3); got != (outage == 3) {
			t.Errorf("after %d outages: unstable is %v", outage, got)
		}
	}
	if c.run(probationFirst); c.nodes[0].Unstable(c.now, 3) {
		t.Error("still unstable after a probation")
	}
}

func TestUnstablePeerGetsOneMoreChanceWhenALinkBreaks(t *testing.T) {
	c := newTestCluster(3)
	failThird := func() {
		for _, c.cluster.Nodes[2].Alive = range []bool{true, false, true} {
			c.run(core.Second)
		}
	}
	for range unstableFrom {
		failThird()
	}
	before := c.nodes[0].Unstable(c.now, 3)
	c.drop(1, 2)
	c.drop(2, 1)
	c.run(3 * core.Second)
	afterCut := c.nodes[0].Unstable(c.now, 3)
	failThird()
	afterRelapse := c.nodes[0].Unstable(c.now, 3)
	if !before || afterCut || !afterRelapse {
		t.Errorf("unstable before the cut: %v, after it: %v, after another outage: %v", before, afterCut, afterRelapse)
	}
}

func TestCutIsNotReportedAsHealthyWhileANodeReturns(t *testing.T) {
	c := newTestCluster(3)
	c.drop(1, 3)
	c.drop(3, 1)
	c.cluster.Nodes[2].Alive = false
	c.run(2 * core.Second)
	c.cluster.Nodes[2].Alive = true
	for range 30 {
		if c.run(beat); c.nodes[0].report.Reconnecting == (len(c.nodes[0].report.Unreachable) > 0) {
			t.Fatalf("want either a cut or a doubt, got %+v", c.nodes[0].report)
		}
	}
}

func TestStallIsSuspectedOnlyUntilItsVerdictIsDue(t *testing.T) {
	for name, tt := range map[string]struct {
		pending, latency core.Time
		demoted, want    bool
	}{
		"short flush":        {pending: 350 * ms, latency: ms},
		"overdue flush":      {pending: 351 * ms, latency: ms, want: true},
		"steadily slow disk": {pending: 900 * ms, latency: 300 * ms},
		"no verdict yet":     {pending: 1999 * ms, latency: ms, want: true},
		"demoted":            {pending: 1100 * ms, latency: ms, demoted: true},
		"never demoted":      {pending: 2000 * ms, latency: ms},
	} {
		for _, node := range []core.NodeID{1, 2} {
			d := newTestCluster(3).nodes[0]
			*d.Of(node) = core.Health{Demoted: tt.demoted, Stats: core.DiskStats{Pending: tt.pending, Latency: tt.latency}}
			if got := d.StallSuspected(); got != tt.want {
				t.Errorf("%s on node %d: StallSuspected() = %v, want %v", name, node, got, tt.want)
			}
		}
	}
}
